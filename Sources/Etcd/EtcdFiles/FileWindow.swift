import MartletFiles

/// A file that is read from front to back, in large pieces.
package final class FileWindow {
  var path: String { file.path }
  let size: Int
  private let file: OpenFile
  private var buffer: UnsafeMutableRawBufferPointer
  /// The part of the file that `buffer` has.
  private var range = 0..<0

  private static let pieceBytes = 1 << 20

  package init(path: String) throws(MigrationError) {
    let file = try MigrationError.wrapping(OpenFile(reading: path))
    size = try MigrationError.wrapping(file.size())
    self.file = file
    buffer = .allocate(byteCount: Self.pieceBytes, alignment: 16)
  }

  deinit {
    buffer.deallocate()
  }

  /// The bytes at `offset`, valid until the next call; nil when the file ends before.
  package func bytes(_ offset: Int, count: Int) throws(MigrationError) -> UnsafeRawBufferPointer? {
    guard count <= size - offset else { return nil }
    if offset < range.lowerBound || offset + count > range.upperBound {
      try load(offset, atLeast: count)
    }
    let start = offset - range.lowerBound
    return UnsafeRawBufferPointer(rebasing: buffer[start..<start + count])
  }

  private func load(_ offset: Int, atLeast count: Int) throws(MigrationError) {
    if buffer.count < count {
      buffer.deallocate()
      buffer = .allocate(byteCount: count, alignment: 16)
    }
    let wanted = min(buffer.count, size - offset)
    range = 0..<0
    let part = UnsafeMutableRawBufferPointer(rebasing: buffer[..<wanted])
    guard try MigrationError.wrapping(file.read(into: part, at: offset)) == wanted else {
      throw .file(path: path, reason: "the file was truncated while it was being read")
    }
    range = offset..<offset + wanted
  }
}
