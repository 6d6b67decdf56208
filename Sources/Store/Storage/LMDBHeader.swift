import Glibc
import MartletFiles

/// The checks that LMDB omits before it maps a file. Without them, reading a truncated file would end the
/// process with SIGBUS, and a damaged meta page would cause failures that are harder to explain.
enum LMDBHeader {
  // LMDB's file format: two meta pages. Each starts with a page header of 16 bytes, then: magic
  // (4 bytes), version (4), address (8), map size (8), two database records of 48 bytes whose first
  // one begins with the page size (4), last page number (8), transaction (8).
  private static let magic: UInt32 = 0xBEEF_C0DE
  private static let version: UInt32 = 1
  private static let magicOffset = 16
  private static let versionOffset = 20
  static let databasesOffset = 40
  static let databaseBytes = 48
  static let lastPageOffset = databasesOffset + 2 * databaseBytes
  static let transactionOffset = lastPageOffset + 8
  private static let metaBytes = transactionOffset + 8
  private static let depthMax: UInt16 = 32

  private struct Meta {
    let pageBytes: Int
    let lastPage: UInt64
    let transaction: UInt64
    /// Whether the depths and root pages that it gives for its trees are possible.
    let isSound: Bool
  }

  /// Returns true when there is no file or an empty one, and false when the file looks sound.
  static func check(path: String) throws(StorageError) -> Bool {
    let file: OpenFile
    do {
      file = try OpenFile(reading: path)
    } catch {
      guard error.isMissing else { throw StorageError(error) }
      return true
    }
    guard file.isRegular else { throw .notAStore(path: path, reason: "not a regular file") }
    let size = try StorageError.wrapping(file.size())
    if size == 0 { return true }
    let first = try meta(of: file, at: 0, size: size)
    let second = try meta(of: file, at: first.pageBytes, size: size)
    guard first.pageBytes == second.pageBytes else {
      throw .corrupt(path: path, reason: "its two headers have different page sizes")
    }
    let newest = first.transaction > second.transaction ? first : second
    // The other header is not used, and may be the partial write of a commit that failed.
    guard newest.isSound else {
      throw .corrupt(path: path, reason: "its header has a root page beyond the end of the file")
    }
    if (newest.lastPage + 1) * UInt64(newest.pageBytes) > UInt64(size) {
      // LMDB does not write free pages, so a sound file may also end before its last page.
      try LMDBStructure.check(path: path)
    }
    return false
  }

  /// Makes the headers durable as the system returns them. After a failed write, the system may keep the
  /// written data in its cache and count it as clean. LMDB would then take a header for the newest that is
  /// not on the disk, and overwrite the pages of the one that is. So both headers are written again first.
  static func settle(
    _ descriptor: Int32,
    pageBytes: Int,
    path: String,
    _ disk: DiskCalls
  ) throws(StorageError) {
    var bytes = [UInt8](repeating: 0, count: metaBytes)
    for offset in [0, pageBytes] {
      errno = EIO
      guard pread(descriptor, &bytes, metaBytes, offset) == metaBytes,
        pwrite(descriptor, bytes, metaBytes, offset) == metaBytes
      else { throw StorageError(writing: errno, during: "opening the store", path: path) }
    }
    let code = disk.sync(descriptor)
    guard code == 0 else {
      throw StorageError(writing: code, during: "opening the store", path: path)
    }
  }

  /// Whether the first header of an LMDB file begins at `start`.
  static func isHeader(_ start: UnsafeRawPointer) -> Bool {
    start.loadUnaligned(fromByteOffset: magicOffset, as: UInt32.self) == magic
  }

  private static func meta(
    of file: OpenFile,
    at offset: Int,
    size: Int
  ) throws(StorageError) -> Meta {
    guard let bytes = try? file.read(bytesMax: metaBytes, at: offset), bytes.count == metaBytes
    else {
      throw .notAStore(path: file.path, reason: "too short: \(size) bytes")
    }
    return try bytes.withUnsafeBytes { parse($0, path: file.path) }.get()
  }

  private static func parse(
    _ bytes: UnsafeRawBufferPointer,
    path: String
  ) -> Result<Meta, StorageError> {
    guard bytes.loadUnaligned(fromByteOffset: magicOffset, as: UInt32.self) == magic else {
      return .failure(.notAStore(path: path, reason: "not an LMDB file"))
    }
    let version = bytes.loadUnaligned(fromByteOffset: versionOffset, as: UInt32.self)
    guard version == Self.version else {
      return .failure(.notAStore(path: path, reason: "unsupported LMDB format \(version)"))
    }
    let pageBytes = Int(bytes.loadUnaligned(fromByteOffset: databasesOffset, as: UInt32.self))
    guard (512...65536).contains(pageBytes), pageBytes & (pageBytes - 1) == 0 else {
      return .failure(
        .corrupt(path: path, reason: "its header has an invalid page size, \(pageBytes)")
      )
    }
    let lastPage = bytes.loadUnaligned(fromByteOffset: lastPageOffset, as: UInt64.self)
    guard lastPage < UInt64(Int.max) / 65536 else {
      return .failure(
        .corrupt(path: path, reason: "its header has an invalid page count, \(lastPage)")
      )
    }
    let isSound = (0..<2).allSatisfy { database in
      let start = databasesOffset + database * databaseBytes
      let depth = bytes.loadUnaligned(fromByteOffset: start + 6, as: UInt16.self)
      let root = bytes.loadUnaligned(fromByteOffset: start + 40, as: UInt64.self)
      return depth <= depthMax && (root <= lastPage || root == .max)
    }
    return .success(
      Meta(
        pageBytes: pageBytes,
        lastPage: lastPage,
        transaction: bytes.loadUnaligned(fromByteOffset: transactionOffset, as: UInt64.self),
        isSound: isSound
      )
    )
  }
}

/// File operations that LMDB does not provide.
enum FileUtilities {
  static func size(of path: String) -> Int {
    var status = stat()
    return stat(path, &status) == 0 ? Int(status.st_size) : 0
  }

  static func size(of descriptor: Int32) -> Int {
    var status = stat()
    return fstat(descriptor, &status) == 0 ? Int(status.st_size) : 0
  }

  /// Whether the file system that holds `path` has less than `freeBytesMin` left.
  static func isFull(at path: String) -> Bool {
    var status = statvfs()
    guard statvfs(path, &status) == 0 else { return false }
    let free = UInt64(status.f_bavail).multipliedReportingOverflow(by: UInt64(status.f_frsize))
    return !free.overflow && free.partialValue < freeBytesMin
  }

  private static let freeBytesMin: UInt64 = 1 << 20
}
