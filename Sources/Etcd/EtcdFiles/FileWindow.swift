import MartletLog

/// A file that is read from front to back, in large pieces.
final class FileWindow {
  let path: String
  let size: Int
  private let files = PosixFileSystem()
  private let file: PosixFileSystem.File
  private var buffer = UnsafeMutableRawBufferPointer.allocate(
    byteCount: FileWindow.pieceBytes,
    alignment: 16
  )
  /// The part of the file that `buffer` has.
  private var range = 0..<0

  private static let pieceBytes = 1 << 20

  init(path: String) throws(MigrationError) {
    self.path = path
    do throws(FileError) {
      file = try files.open(path, .read)
      do throws(FileError) {
        size = try files.size(file)
      } catch {
        files.close(file)
        throw error
      }
    } catch {
      buffer.deallocate()
      throw .failed(operation: "reading \(path)", code: error.code)
    }
  }

  deinit {
    buffer.deallocate()
    files.close(file)
  }

  /// The bytes at `offset`, valid until the next call; nil when the file ends before.
  func bytes(_ offset: Int, count: Int) throws(MigrationError) -> UnsafeRawBufferPointer? {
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
    let count: Int
    do throws(FileError) {
      count = try files.read(file, into: part, at: offset)
    } catch {
      throw .failed(operation: "reading \(path)", code: error.code)
    }
    guard count == wanted else {
      throw .file(path: path, reason: "was cut short while it was read")
    }
    range = offset..<offset + wanted
  }
}
