import Glibc
import MartletConfiguration

/// The file of the audit log. It takes whole lines, and leaves no partial line behind when the disk is full. Its calls
/// block. Not thread-safe.
struct AuditFile {
  private var file: LogFile
  /// The file ends with a partial line, so the next write must begin a new line.
  private var endsMidLine: Bool
  /// The length of the last line that could not be written.
  private var failedLineBytes = 0
  /// Set when a removed file has been replaced by a new one.
  var wasRecreated = false

  /// The most bytes in one write, unless a single line is longer. It is well below the smallest size of a file.
  private static let chunkBytesMax = 64 << 10
  /// The least free space that counts as sufficient.
  private static let roomBytesMin = 16 << 10
  private static let newline = UInt8(ascii: "\n")

  init(_ settings: AuditSettings) throws(LogFile.OpenFailure) {
    file = try LogFile(path: settings.path, rotation: settings.rotation, waitsForReader: false)
    endsMidLine = file.endsMidLine
  }

  /// Whether the file system has space for more than a few short lines; true if that is unknown.
  mutating func hasRoom() -> Bool {
    guard refresh() == nil else { return false }
    var own = stat()
    var system = statvfs()
    guard fstat(file.descriptor, &own) == 0, own.st_mode & S_IFMT == S_IFREG,
      fstatvfs(file.descriptor, &system) == 0, system.f_blocks > 0
    else { return true }
    let blocks = geteuid() == 0 ? system.f_bfree : system.f_bavail
    return Double(blocks) * Double(system.f_frsize) >= Double(Self.roomBytesMin + failedLineBytes)
  }

  /// Repeats a rotation that has failed. Returns the reason if it still fails.
  mutating func checkRotation() -> String? {
    file.retryRotation()
    return file.rotationFailure
  }

  /// Returns the reason if there is no file to write to.
  private mutating func refresh() -> String? {
    let wasRemoved = file.isRemoved
    do {
      guard try file.refresh() else { return nil }
    } catch {
      return error.reason
    }
    endsMidLine = file.endsMidLine
    if wasRemoved { wasRecreated = true }
    return nil
  }

  /// Returns nil, or the reason for a failure and the number of lines that were not written. Calls `willWrite` before each
  /// part.
  mutating func write(
    _ lines: UnsafeRawBufferPointer,
    willWrite: () -> Void = {}
  ) -> (reason: String, lostLines: Int)? {
    var start = 0
    while start < lines.count {
      let limit = min(start + Self.chunkBytesMax, lines.count)
      let last: Int? =
        lines[start..<limit].lastIndex(of: Self.newline)
        ?? lines[limit...].firstIndex(of: Self.newline)
      let end = last.map { $0 + 1 } ?? lines.count
      willWrite()
      if let (reason, written) = writeChunk(UnsafeRawBufferPointer(rebasing: lines[start..<end])) {
        let lost = lines[(start + written)...]
        failedLineBytes = lost.prefix { $0 != Self.newline }.count
        return (reason, lost.count { $0 == Self.newline })
      }
      start = end
    }
    return nil
  }

  /// Returns nil, or the reason for a failure and the number of bytes that were written.
  private mutating func writeChunk(_ chunk: UnsafeRawBufferPointer) -> (String, Int)? {
    if let reason = refresh() { return (reason, 0) }
    if endsMidLine { endsMidLine = Glibc.write(file.descriptor, "\n", 1) != 1 }
    if endsMidLine { return (Self.errorText, 0) }
    file.willWrite(chunk.count)
    var written = 0
    while written < chunk.count {
      let rest = UnsafeRawBufferPointer(rebasing: chunk[written...])
      let count = Glibc.write(file.descriptor, rest.baseAddress, rest.count)
      if count < 0 && errno == EINTR { continue }
      guard count > 0 else {
        let reason = Self.errorText
        let whole = chunk[..<written].lastIndex(of: Self.newline).map { $0 + 1 } ?? 0
        removeLast(written - whole)
        return (reason, whole)
      }
      written += count
    }
    return nil
  }

  private static var errorText: String { String(cString: strerror(errno)) }

  private mutating func removeLast(_ count: Int) {
    guard count > 0 else { return }
    let size = lseek(file.descriptor, 0, SEEK_END)
    endsMidLine = size < count || ftruncate(file.descriptor, size - count) != 0
  }

  /// Syncs the file, if its kind allows that, and closes it.
  func close() {
    fdatasync(file.descriptor)
    file.close()
  }
}
