import MartletBase
package import MartletCrypto
import MartletFiles
import MartletInternalProto
import MartletMVCC
import MartletMemberFiles
import MartletProto

/// The keys of etcd's v2 store as of the end of one member's log. They stay in a file beside the member's store until the
/// cluster has imported them.
///
/// The file is a `martletpb.V2Copy`, followed by its CRC-32C in 4 bytes, little endian.
/// With a data key, a message that has nodes is replaced by a zero byte and the sealed message.
package struct EtcdV2Copy: Sendable {
  package struct Node: Sendable {
    package var path: [UInt8] = []
    /// Nil for a directory.
    package var value: [UInt8]?
    /// Nanoseconds since 1970; 0 for a permanent node.
    package var expiration: Int64 = 0
    package var createdIndex: Int64 = 0
    package var modifiedIndex: Int64 = 0
  }

  /// The last entry of etcd's log.
  package var lastTerm: UInt64 = 0
  package var lastIndex: UInt64 = 0
  /// The index of the v2 store.
  package var index: Int64 = 0
  /// The revision of etcd's v3 database.
  package var revision: Int64 = 0
  /// Whether the cluster has nothing left to import.
  package var isSettled = false
  /// Directories precede their contents.
  package var nodes: [Node] = []

  package static let settled = EtcdV2Copy(isSettled: true)
  static let fileName = "etcd-v2"
  private static let checksumBytes = 4
  /// No protobuf message begins with this byte.
  private static let sealedMark: UInt8 = 0
  /// The cipher takes less than 2 GiB at once.
  private static let sealedBytesMax = Int(Int32.max) - Cipher.overheadBytes

  /// Replaces the file in `directory` atomically.
  package func write(in directory: String, key: SecretKey? = nil) throws(MigrationError) {
    let path = "\(directory)/\(Self.fileName)"
    var writer = ByteWriter()
    encode(into: &writer)
    if let key, !nodes.isEmpty {
      guard writer.bytes.count <= Self.sealedBytesMax else {
        throw .flags("etcd's v2 store is too large to be taken over with --encryption-key-file")
      }
      let sealed = [Self.sealedMark] + Self.cipher(key).seal(Array(writer.bytes))
      writer.removeAll()
      sealed.withUnsafeBytes { writer.append($0) }
    }
    let checksum = Checksum.add(writer.bytes, to: 0)
    writer.append(integer: checksum.littleEndian)
    try MigrationError.wrapping(AtomicFile.replace(path, with: Array(writer.bytes)))
  }

  /// Returns nil when `directory` has no such file. A file that was written before the member had `key` is encrypted now.
  package static func read(
    in directory: String,
    key: SecretKey?
  ) throws(MigrationError) -> EtcdV2Copy? {
    guard try MigrationError.wrapping(Files.list(directory)).contains(fileName) else { return nil }
    let file = try FileWindow(path: "\(directory)/\(fileName)")
    defer { withExtendedLifetime(file) {} }
    if file.size >= checksumBytes, let bytes = try file.bytes(0, count: file.size) {
      let message = UnsafeRawBufferPointer(rebasing: bytes.dropLast(checksumBytes))
      let checksum = bytes.loadUnaligned(fromByteOffset: message.count, as: UInt32.self)
      let isIntact = UInt32(littleEndian: checksum) == Checksum.add(message, to: 0)
      if isIntact, message.first == sealedMark {
        let opened = key.flatMap { cipher($0).open(Array(message.dropFirst())) }
        if let copy = opened?.withUnsafeBytes({ try? decode($0) }) { return copy }
      } else if isIntact, let copy = try? decode(message) {
        if key != nil, !copy.nodes.isEmpty { try copy.write(in: directory, key: key) }
        return copy
      }
    }
    throw .file(
      path: file.path,
      reason: "this copy of etcd's v2 store is damaged; remove it to start the member without it"
    )
  }

  private static func cipher(_ key: SecretKey) -> Cipher { Cipher(key.derived(for: fileName)) }

  private func encode(into writer: inout ByteWriter) {
    let message = Martletpb.V2Copy(
      lastTerm: lastTerm,
      lastIndex: lastIndex,
      index: index,
      revision: revision,
      isSettled: isSettled,
      nodes: nodes.map { node in
        Martletpb.V2CopyNode(
          path: node.path,
          value: node.value ?? [],
          expiration: node.expiration,
          createdIndex: node.createdIndex,
          modifiedIndex: node.modifiedIndex,
          isDirectory: node.value == nil
        )
      }
    )
    message.encode(into: &writer)
  }

  private static func decode(_ bytes: UnsafeRawBufferPointer) throws(DecodeError) -> EtcdV2Copy {
    // A stored copy must open whatever its size.
    let arena = Arena(bytesMax: .max)
    defer { withExtendedLifetime(arena) {} }
    let message = Martletpb.V2Copy(try .init(decoding: bytes, in: arena))
    return EtcdV2Copy(
      lastTerm: message.lastTerm,
      lastIndex: message.lastIndex,
      index: message.index,
      revision: message.revision,
      isSettled: message.isSettled,
      nodes: message.nodes.map { node in
        Node(
          path: node.path,
          value: node.isDirectory ? nil : node.value,
          expiration: node.expiration,
          createdIndex: node.createdIndex,
          modifiedIndex: node.modifiedIndex
        )
      }
    )
  }
}
