import Glibc
package import MartletBoltFile
import MartletCrypto
package import MartletEtcdFiles

/// A file with a whole store: a snapshot, or a database file that was copied from a data directory.
package struct SnapshotSource: Sendable {
  package enum Kind: Sendable {
    /// A bbolt file: the database of etcd, and the format of snapshots.
    case etcd
    /// An LMDB file: the database of Martlet, whose earlier versions wrote it as snapshots.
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
  private static let markOffset = 16
  private static let etcdMark: UInt32 = 0xED0C_DAED
  private static let martletMark: UInt32 = 0xBEEF_C0DE

  /// Detects the kind of the file from its length and its first pages.
  package init(path: String) throws(MigrationError) {
    self.path = path
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw .failed(operation: "opening \(path)", code: errno) }
    defer { close(descriptor) }
    let directory = opendir(path)
    if let directory {
      closedir(directory)
      throw .file(path: path, reason: "is a directory, not a snapshot file\(Self.hint(for: path))")
    }
    let length = Int(lseek(descriptor, 0, SEEK_END))
    guard length >= 0 else { throw .failed(operation: "reading \(path)", code: errno) }
    guard length > 0 else { throw .file(path: path, reason: "the file is empty") }
    guard let kind = Self.kind(descriptor) else {
      throw .file(path: path, reason: "neither a snapshot of etcd nor one of Martlet")
    }
    self.kind = kind
    let hasDigest = length % Self.sectorBytes == Self.digestBytes
    contentBytes = hasDigest ? length - Self.digestBytes : length
    var digest = [UInt8](repeating: 0, count: hasDigest ? Self.digestBytes : 0)
    let count = pread(descriptor, &digest, digest.count, off_t(contentBytes))
    guard count == digest.count else { throw .failed(operation: "reading \(path)", code: errno) }
    self.digest = hasDigest ? digest : nil
  }

  /// Tells which file to use when the user gave the data directory of an etcd server instead of a
  /// snapshot.
  private static func hint(for directory: String) -> String {
    let database = "\(directory)/member/snap/db"
    guard SystemFiles.exists(database) else { return "" }
    return "; of an etcd that is stopped, \(database) is taken with --skip-hash-check"
  }

  private static func kind(_ descriptor: Int32) -> Kind? {
    // The magic number is also looked for in the second page, because the first one may be damaged.
    // Page sizes are powers of two.
    for page in [0, 4096, 1024, 2048, 8192, 16384, 32768, 65536] {
      var mark: UInt32 = 0
      guard pread(descriptor, &mark, 4, off_t(page + markOffset)) == 4 else { continue }
      switch UInt32(littleEndian: mark) {
      case etcdMark: return .etcd
      case martletMark: return .martlet
      default: continue
      }
    }
    return nil
  }

  /// Calls `body` with the whole database, piece by piece. Throws `MigrationError.failed`, or what
  /// `body` throws.
  func forEachPiece(_ body: (UnsafeRawBufferPointer) throws -> Void) throws {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else {
      throw MigrationError.failed(operation: "opening \(path)", code: errno)
    }
    defer { close(descriptor) }
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.readBytes, alignment: 16)
    defer { buffer.deallocate() }
    var offset = 0
    while offset < contentBytes {
      let wanted = min(Self.readBytes, contentBytes - offset)
      let count = pread(descriptor, buffer.baseAddress, wanted, off_t(offset))
      if count < 0, errno == EINTR { continue }
      guard count > 0 else {
        throw MigrationError.failed(operation: "reading \(path)", code: count < 0 ? errno : EIO)
      }
      try body(UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(buffer)[..<count]))
      offset += count
    }
  }

  /// Throws when the digest is missing or does not match the content. When `skips` is true, nothing is
  /// read.
  func verify(skips: Bool, _ report: @escaping ProgressReport) throws {
    try verify(skips: skips, phase: "verifying", report, nil)
  }

  /// Does the same, and calls `body` with the whole content on the way, even when the check is skipped.
  func verify(
    skips: Bool,
    phase: String,
    _ report: @escaping ProgressReport,
    _ body: ((UnsafeRawBufferPointer) throws -> Void)?
  ) throws {
    if digest == nil, !skips {
      throw MigrationError.file(
        path: path,
        reason:
          "snapshot missing hash but --skip-hash-check=false (a snapshot ends with a SHA-256; "
          + "the file was cut short, or it is a copy from a data directory)"
      )
    }
    if skips, body == nil { return }
    let progress = try ProgressPhase(phase, totalBytes: contentBytes, report)
    var hash = Digest(.sha256)
    var done = 0
    try forEachPiece { bytes in
      if !skips { hash.add(bytes) }
      try body?(bytes)
      done += bytes.count
      try progress.note(done)
    }
    try progress.end()
    guard let digest, !skips else { return }
    let found = hash.value
    guard found == digest else {
      throw MigrationError.file(
        path: path,
        reason: "expected sha256 \(hexadecimal(digest)), got \(hexadecimal(found)): the file is "
          + "damaged"
      )
    }
  }

  /// Opens the file as a bbolt database. Its kind must be `etcd`.
  package func openBolt() throws(MigrationError) -> BoltFile {
    do throws(BoltError) {
      return try BoltFile(path: path, sizeBytes: contentBytes)
    } catch {
      throw .file(path: path, reason: error.description)
    }
  }
}

func hexadecimal(_ bytes: some Sequence<UInt8>) -> String {
  bytes.map { byte in
    let digits = String(byte, radix: 16)
    return byte < 16 ? "0\(digits)" : digits
  }.joined()
}
