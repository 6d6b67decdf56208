import MartletBase
import MartletFiles

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// A file's metadata, which shows whether the file has changed since it was read. Empty when the
/// file does not exist.
struct FileStamp: Hashable, Sendable {
  private var device: UInt64 = 0
  private var inode: UInt64 = 0
  private var sizeBytes: Int64 = 0
  private var modified: [Int] = []
  private var changed: [Int] = []

  /// Looks at the file; follows symbolic links. An empty path is a file that never changes.
  init(_ path: String) {
    var info = stat()
    guard !path.isEmpty, stat(path, &info) == 0 else { return }
    device = UInt64(info.st_dev)
    inode = UInt64(info.st_ino)
    sizeBytes = Int64(info.st_size)
    #if canImport(Darwin)
    let modification = info.st_mtimespec
    let change = info.st_ctimespec
    #else
    let modification = info.st_mtim
    let change = info.st_ctim
    #endif
    modified = [modification.tv_sec, modification.tv_nsec]
    changed = [change.tv_sec, change.tv_nsec]
  }
}

/// The log message about invalid files. They are reloaded repeatedly, and the same files and error
/// are logged once a day.
struct RefusedFiles: Hashable, Sendable {
  let stamps: [FileStamp]
  let error: TLSError

  static func makeLog() -> LogOnce<RefusedFiles> { LogOnce(memoryNanoseconds: 86_400_000_000_000) }
}

/// Reading and writing of the small files that TLS needs.
enum TLSFiles {
  /// The largest file of certificates or with a key: 8 MiB.
  static let certificateBytesMax = 8 << 20
  /// The largest revocation list: 64 MiB.
  static let revocationBytesMax = 64 << 20

  /// The whole content, with text in UTF-8. Throws `unreadable`, also for a file that is too long.
  static func content(of path: String, bytesMax: Int) throws(TLSError) -> [UInt8] {
    let bytes: [UInt8]?
    do throws(FileError) {
      // Opening a named pipe must not block.
      let file = try OpenFile(path, flags: O_RDONLY | O_NONBLOCK)
      bytes = file.isRegular ? try file.read(bytesMax: bytesMax + 1) : nil
    } catch {
      throw .unreadable(file: path, reason: error.reason)
    }
    guard let bytes else { throw .unreadable(file: path, reason: "not a file") }
    guard bytes.count <= bytesMax else {
      throw .unreadable(file: path, reason: "more than \(bytesMax) bytes")
    }
    do {
      return try EditedFile.decoded(bytes)
    } catch {
      throw .unreadable(file: path, reason: error.reason)
    }
  }

  /// The content of a PEM file. Throws `unreadable`.
  static func text(of path: String) throws(TLSError) -> String {
    String(decoding: try content(of: path, bytesMax: certificateBytesMax), as: UTF8.self)
  }

  /// Replaces a file atomically, and creates missing directories. Throws `cannotWrite`.
  static func replace(_ path: String, with text: String, mode: Int) throws(TLSError) {
    do throws(FileError) {
      try Files.createDirectories(Files.parent(of: path), .ifPossible)
      let file = try AtomicFile(path, permissions: mode, isExclusive: true)
      try file.temporary.write(Array(text.utf8))
      try file.commit(.ifPossible)
    } catch {
      throw .cannotWrite(file: error.path, reason: error.reason)
    }
  }

  static func exists(_ path: String) -> Bool { Files.exists(path) }
}
