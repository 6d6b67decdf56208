import Glibc
import MartletConfiguration

/// The file of the audit log. It takes whole lines, and leaves no partial line behind when the disk is full. Its calls
/// block. Not thread-safe.
struct AuditFile {
  private var file: LogFile
  /// A partial line could not be removed, so the next write must begin a new line.
  private var endsMidLine = false

  /// The most bytes in one write, unless a single line is longer. It is well below the smallest size of a file.
  private static let chunkBytesMax = 64 << 10
  private static let newline = UInt8(ascii: "\n")

  init(_ settings: AuditSettings) throws(LogFile.OpenFailure) {
    file = try LogFile(path: settings.path, rotation: settings.rotation)
  }

  /// Returns nil, or the reason for a failure and the number of lines that were not written.
  mutating func write(_ lines: UnsafeRawBufferPointer) -> (reason: String, lostLines: Int)? {
    var start = 0
    while start < lines.count {
      let limit = min(start + Self.chunkBytesMax, lines.count)
      let last: Int? =
        lines[start..<limit].lastIndex(of: Self.newline)
        ?? lines[limit...].firstIndex(of: Self.newline)
      let end = last.map { $0 + 1 } ?? lines.count
      if let (reason, written) = writeChunk(UnsafeRawBufferPointer(rebasing: lines[start..<end])) {
        return (reason, lines[(start + written)...].count { $0 == Self.newline })
      }
      start = end
    }
    return nil
  }

  /// Returns nil, or the reason for a failure and the number of bytes that were written.
  private mutating func writeChunk(_ chunk: UnsafeRawBufferPointer) -> (String, Int)? {
    file.refresh()
    file.willWrite(chunk.count)
    if endsMidLine { endsMidLine = Glibc.write(file.descriptor, "\n", 1) != 1 }
    if endsMidLine { return (Self.errorText, 0) }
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
