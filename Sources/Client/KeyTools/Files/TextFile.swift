import Glibc
import MartletFiles

/// A text file that is read piece by piece, from its beginning as often as necessary. Input that
/// cannot be read twice, such as standard input, is copied to a temporary file first, which no
/// other process can open.
package final class TextFile {
  /// The file's name in messages.
  package let name: String
  private let file: Int32
  private var isAtStart = true
  /// The whole text of a file in UTF-16, which is converted only once.
  private var converted: [UInt8]?

  private static let pieceBytes = 256 << 10

  /// `path`: nil for standard input.
  package init(_ path: String?) throws {
    name = path ?? "standard input"
    let given = path.map { open($0, O_RDONLY | O_CLOEXEC) } ?? dup(STDIN_FILENO)
    guard given >= 0 else { throw InputError(.argument, failed: "open \(name)") }
    var status = stat()
    guard fstat(given, &status) == 0, status.st_mode & S_IFMT != S_IFREG else {
      file = given
      return
    }
    defer { close(given) }
    file = try TemporaryFile.create()
    try copy(given)
  }

  deinit {
    close(file)
  }

  private func copy(_ source: Int32) throws {
    while true {
      let piece = try Self.read(source, name)
      if piece.isEmpty { return try rewind() }
      try TemporaryFile.write(piece, to: file)
    }
  }

  private static func read(_ file: Int32, _ name: String) throws -> [UInt8] {
    var failure: Int32 = 0
    let piece = [UInt8](unsafeUninitializedCapacity: pieceBytes) { buffer, used in
      var count = -1
      repeat {
        count = Glibc.read(file, buffer.baseAddress, pieceBytes)
      } while count < 0 && errno == EINTR
      if count < 0 { failure = errno }
      used = max(0, count)
    }
    guard failure == 0 else {
      throw InputError(
        .inputOutput,
        failed: "read \(name)",
        reason: String(cString: strerror(failure))
      )
    }
    return piece
  }

  /// The next piece in UTF-8, also of a file in UTF-16; empty at the end.
  func next() throws -> [UInt8] {
    guard isAtStart else { return converted == nil ? try Self.read(file, name) : [] }
    isAtStart = false
    if let converted { return converted }
    var bytes: [UInt8] = try Self.read(file, name)
    let isUTF16: Bool = EditedFile.isUTF16(bytes)
    while isUTF16, case let piece = try Self.read(file, name), !piece.isEmpty { bytes += piece }
    do throws(EditedFile.Failure) {
      bytes = try EditedFile.decoded(bytes)
    } catch {
      throw InputError(.content, "\(name): \(error)")
    }
    if isUTF16 { converted = bytes }
    return bytes
  }

  /// Starts again at the first byte.
  func rewind() throws {
    guard lseek(file, 0, SEEK_SET) == 0 else {
      throw InputError(.inputOutput, failed: "lseek \(name)")
    }
    isAtStart = true
  }
}
