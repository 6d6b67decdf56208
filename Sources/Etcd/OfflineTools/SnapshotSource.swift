import MartletBase
package import MartletBoltFile
import MartletCrypto
package import MartletEtcdFiles
import MartletFiles
import MartletMemberFiles

/// A file with a whole store: a snapshot, or a database file that was copied from a data directory.
package struct SnapshotSource: Sendable {
  package enum Kind: Sendable {
    /// A bbolt file: the database of etcd, and the format of snapshots.
    case etcd
    /// An LMDB file: the database of Martlet, which may also be followed by a SHA-256.
    case martlet
  }

  package let path: String
  package let kind: Kind
  /// The length of the database in the file, in bytes.
  package let contentBytes: Int
  /// The SHA-256 that snapshots have after the database; nil when there is none.
  let digest: [UInt8]?

  private static let digestBytes = Digest.Algorithm.sha256.byteCount
  /// The length of a database is a multiple of this, so that a remainder of 32 bytes must be the
  /// digest.
  private static let sectorBytes = 512
  private static let readBytes = 1 << 20
  // Files of both kinds have their magic number at this offset in their first two pages.
  private static let markOffset = StoreLink.storeMark.offset
  private static let etcdMark: UInt32 = 0xED0C_DAED
  private static let martletMark = StoreLink.storeMark.value

  /// Detects the kind of the file from its length and its first pages.
  package init(path: String) throws(MigrationError) {
    self.path = path
    let file = try MigrationError.wrapping(OpenFile(reading: path))
    guard !Files.exists(path + "/") else {
      throw .file(path: path, reason: "is a directory, not a snapshot file\(Self.hint(for: path))")
    }
    let length = try MigrationError.wrapping(file.size())
    guard length > 0 else { throw .file(path: path, reason: "the file is empty") }
    guard let kind = Self.kind(of: file) else {
      throw .file(path: path, reason: "not an etcd or Martlet snapshot")
    }
    self.kind = kind
    let hasDigest = length % Self.sectorBytes == Self.digestBytes
    let contentBytes = hasDigest ? length - Self.digestBytes : length
    self.contentBytes = contentBytes
    let rest = try MigrationError.wrapping(file.read(bytesMax: Self.digestBytes, at: contentBytes))
    digest = hasDigest ? rest : nil
  }

  /// Tells which file to use when the user gave the data directory of an etcd server instead of a
  /// snapshot.
  private static func hint(for directory: String) -> String {
    let database = "\(directory)/member/snap/db"
    guard Files.isTaken(database), !StoreLink(dataDirectory: directory).exists else { return "" }
    return "; if etcd is stopped, use \(database) with --skip-hash-check"
  }

  private static func kind(of file: OpenFile) -> Kind? {
    // The magic number is also looked for in the second page, because the first one may be damaged.
    // Page sizes are powers of two.
    for page in [0, 4096, 1024, 2048, 8192, 16384, 32768, 65536] {
      guard let mark = try? file.read(bytesMax: 4, at: page + markOffset) else { continue }
      switch mark.reversed().reduce(0, { $0 << 8 | UInt32($1) }) {
      case etcdMark: return .etcd
      case martletMark: return .martlet
      default: continue
      }
    }
    return nil
  }

  /// Throws when the digest is missing or does not match the content, unless `skips` is true. `visit` gets the
  /// content as it is verified.
  func verify(
    skips: Bool,
    _ report: @escaping ProgressReport,
    visit: (UnsafeRawBufferPointer) throws -> Void = { _ in }
  ) throws {
    if digest == nil, !skips {
      throw MigrationError.file(
        path: path,
        reason:
          "snapshot missing hash but --skip-hash-check=false (a snapshot ends with a SHA-256; "
          + "the file is truncated, or was copied from a data directory)"
      )
    }
    guard let digest, !skips else { return }
    let progress = try ProgressPhase("verifying", totalBytes: contentBytes, report)
    var hash = Digest(.sha256)
    let file = try FileWindow(path: path)
    defer { withExtendedLifetime(file) {} }
    for offset in stride(from: 0, to: contentBytes, by: Self.readBytes) {
      let count = min(Self.readBytes, contentBytes - offset)
      guard let bytes = try file.bytes(offset, count: count) else {
        throw MigrationError.file(
          path: path,
          reason: "the file was truncated while it was being read"
        )
      }
      hash.add(bytes)
      try visit(bytes)
      try progress.note(offset + count)
    }
    try progress.end()
    let found = hash.value
    guard found == digest else {
      throw MigrationError.file(
        path: path,
        reason: "expected sha256 \(Hex.encode(digest)), got \(Hex.encode(found)): the file is "
          + "damaged"
      )
    }
  }

  /// Opens the file as a bbolt database. Its kind must be `etcd`.
  package func openBolt() throws(BoltError) -> BoltFile {
    try BoltFile(path: path, sizeBytes: contentBytes)
  }
}
