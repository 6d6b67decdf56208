import Glibc
import MartletBase
import MartletConfiguration

/// One log file, which may be rotated: when `name.log` is full, it is renamed to
/// `name-2026-11-29T21-15-40.123.log` in the same folder, and a new one is begun. If a step of that fails,
/// writing goes on to the file that is open, because a log must not stop a server, nor lose lines. Not
/// thread-safe.
package struct LogFile {
  private let path: String
  private let rotation: LogRotation?
  private(set) var descriptor: Int32
  private var bytes: Int
  private let waitsForReader: Bool

  /// Opens the file to append to it; a new one gets the mode 0600. Throws the system's reason when that
  /// fails. Without `waitsForReader`, it fails for a FIFO that has no reader.
  init(path: String, rotation: LogRotation?, waitsForReader: Bool = true) throws(OpenFailure) {
    self.path = path
    self.rotation = rotation
    self.waitsForReader = waitsForReader
    descriptor = try Self.open(path, waitsForReader: waitsForReader)
    bytes = max(0, Int(lseek(descriptor, 0, SEEK_END)))
  }

  package struct OpenFailure: Error {
    package let reason: String
  }

  private static func open(_ path: String, waitsForReader: Bool) throws(OpenFailure) -> Int32 {
    let flags = O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | (waitsForReader ? 0 : O_NONBLOCK)
    let descriptor = Glibc.open(path, flags, 0o600)
    guard descriptor >= 0 else {
      let code = errno
      var named = stat()
      let isFIFO = code == ENXIO && stat(path, &named) == 0 && named.st_mode & S_IFMT == S_IFIFO
      throw OpenFailure(reason: isFIFO ? "the FIFO has no reader" : String(cString: strerror(code)))
    }
    // Writes block in any case.
    if !waitsForReader { _ = fcntl(descriptor, F_SETFL, O_APPEND) }
    return descriptor
  }

  func close() { Glibc.close(descriptor) }

  /// Catches up with failed writes and with other programs: reopens the path if the file was moved or removed, and takes
  /// the file's actual size. Returns whether it has reopened the path. Throws if that fails for a removed file, whose
  /// further lines could not be read.
  mutating func refresh() throws(OpenFailure) -> Bool {
    var (own, named) = (stat(), stat())
    guard fstat(descriptor, &own) == 0 else { return false }
    bytes = Int(own.st_size)
    if stat(path, &named) == 0, named.st_dev == own.st_dev, named.st_ino == own.st_ino {
      return false
    }
    let next: Int32
    do {
      next = try Self.open(path, waitsForReader: waitsForReader)
    } catch {
      guard own.st_nlink == 0 else { return false }
      throw OpenFailure(reason: "the file was removed and cannot be created again: \(error.reason)")
    }
    close()
    descriptor = next
    bytes = max(0, Int(lseek(descriptor, 0, SEEK_END)))
    return true
  }

  /// Whether the open file has lost its last name.
  var isRemoved: Bool {
    var own = stat()
    return fstat(descriptor, &own) == 0 && own.st_nlink == 0
  }

  /// Whether the file ends with an incomplete line. Valid just after it was opened.
  var endsMidLine: Bool {
    guard bytes > 0 else { return false }
    let reader = Glibc.open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
    guard reader >= 0 else { return false }
    defer { Glibc.close(reader) }
    var last: UInt8 = 0
    return pread(reader, &last, 1, bytes - 1) == 1 && last != UInt8(ascii: "\n")
  }

  /// Rotates the file if `count` more bytes would make it too large. Call it before each write.
  mutating func willWrite(_ count: Int) {
    if let rotation, bytes > 0, bytes + count > rotation.fileBytesMax { rotate(rotation) }
    bytes += count
  }

  private mutating func rotate(_ rotation: LogRotation) {
    let (folder, name, suffix) = Self.parts(path)
    let backup = "\(folder)\(name)-\(Self.timestamp(isLocal: rotation.usesLocalTime))\(suffix)"
    // A file that was rotated in the same millisecond must not be overwritten.
    guard access(backup, F_OK) != 0, rename(path, backup) == 0 else { return }
    guard let next = try? Self.open(path, waitsForReader: waitsForReader) else {
      rename(backup, path)
      return
    }
    close()
    descriptor = next
    bytes = 0
    prune(rotation, folder: folder, name: name, suffix: suffix)
  }

  /// Removes rotated files that are too old, and the oldest ones if there are too many.
  private func prune(_ rotation: LogRotation, folder: String, name: String, suffix: String) {
    guard rotation.backupsMax > 0 || rotation.ageDaysMax > 0 else { return }
    let backups = Self.files(in: folder.isEmpty ? "." : folder)
      .filter { file in
        file.hasPrefix("\(name)-") && file.hasSuffix(suffix)
          && file.utf8.count == name.utf8.count + suffix.utf8.count + 1 + Self.timestampLength
      }
      .sorted(by: >)
    // The names hold the time of the rotation, in a form that sorts by time.
    let oldest =
      "\(name)-"
      + Self.timestamp(
        isLocal: rotation.usesLocalTime,
        secondsAgo: rotation.ageDaysMax * Self.secondsPerDay
      )
    for (place, file) in backups.enumerated() {
      let isTooMany = rotation.backupsMax > 0 && place >= rotation.backupsMax
      let isTooOld = rotation.ageDaysMax > 0 && file < oldest
      if isTooMany || isTooOld { unlink("\(folder)\(file)") }
    }
  }

  private static let secondsPerDay = 86_400
  private static let timestampLength = "2026-11-29T21-15-40.123".utf8.count

  /// Splits a path into the folder with its slash, the file's name up to its last dot, and the rest.
  private static func parts(_ path: String) -> (folder: String, name: String, suffix: String) {
    let start = path.lastIndex(of: "/").map { path.index(after: $0) } ?? path.startIndex
    let file = path[start...]
    let dot = file.lastIndex(of: ".") ?? file.endIndex
    return (String(path[..<start]), String(file[..<dot]), String(file[dot...]))
  }

  private static func timestamp(isLocal: Bool, secondsAgo: Int = 0) -> String {
    let now = SystemTime.wallNanoseconds
    // Years of fewer than four digits would not sort by time.
    var when = max(0, time_t(now / 1_000_000_000) - secondsAgo)
    var parts = tm()
    if isLocal { localtime_r(&when, &parts) } else { gmtime_r(&when, &parts) }
    var text = [CChar](repeating: 0, count: timestampLength + 1)
    let length = strftime(&text, text.count, "%Y-%m-%dT%H-%M-%S", &parts)
    let date = String(decoding: text.prefix(length).map { UInt8(bitPattern: $0) }, as: UTF8.self)
    return "\(date).\(String(1000 + now % 1_000_000_000 / 1_000_000).dropFirst())"
  }

  private static func files(in folder: String) -> [String] {
    guard let listing = opendir(folder) else { return [] }
    defer { closedir(listing) }
    var names: [String] = []
    while let entry = readdir(listing) {
      names.append(
        withUnsafeBytes(of: entry.pointee.d_name) { bytes in
          String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
        }
      )
    }
    return names
  }
}

extension LogFile.OpenFailure: CustomStringConvertible {
  package var description: String { reason }
}
