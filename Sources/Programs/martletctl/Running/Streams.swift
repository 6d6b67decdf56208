import Glibc
import MartletFiles
import MartletTerminal

/// Standard output and standard error.
enum Streams {
  /// Writes all bytes. Ends the process when standard output fails, with success if its reader has
  /// closed it.
  static func write(_ bytes: [UInt8], to file: Int32 = STDOUT_FILENO) {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
      if count > 0 {
        rest = rest.dropFirst(count)
      } else if errno != EINTR && errno != EAGAIN {
        if file == STDOUT_FILENO {
          exit(errno == EPIPE ? ExitCode.success.rawValue : ExitCode.inputOutput.rawValue)
        }
        return
      }
    }
  }

  /// Escapes control characters, because the text may quote a server.
  static func print(_ text: String, terminator: String = "\n") {
    write(ControlCharacters.escaped(RawText.bytes(text)) + terminator.utf8)
  }

  /// Prints text that has this program's own escape sequences, and in which all other text is printable.
  static func printStyled(_ text: String, terminator: String = "\n") {
    write(RawText.bytes(text + terminator))
  }

  static func warn(_ text: String) {
    write(ControlCharacters.escaped(RawText.bytes(text)) + "\n".utf8, to: STDERR_FILENO)
  }

  /// Warns a person, without adding to what a script gets from etcdctl.
  static func warnOnTerminal(_ text: String) {
    if isTerminal(STDERR_FILENO) { warn(text) }
  }

  /// Whether the output goes to a terminal, where colours and progress are useful.
  static func isTerminal(_ file: Int32) -> Bool { isatty(file) == 1 }

  /// Whether to use colours: only on a terminal, and not when the user has turned them off
  /// (no-color.org).
  static var usesColour: Bool {
    guard isTerminal(STDOUT_FILENO), getenv("NO_COLOR") == nil else { return false }
    return getenv("TERM").map { String(cString: $0) } != "dumb"
  }
}

/// Reads lines from standard input, decoded by `EditedFile`. Input in UTF-16 is read to its end first.
struct InputLines {
  private var isAtStart = true
  private var buffer: [UInt8] = []
  private var isAtEnd = false

  /// The longest line, in bytes.
  static let lineBytesMax = 64 << 20
  private static let pieceBytes = 64 << 10

  /// The next line without its line end, and whether it had one. Returns nil after the last line.
  mutating func next() throws -> (text: [UInt8], isWhole: Bool)? {
    var searched = 0
    while true {
      if let end = buffer[searched...].firstIndex(of: UInt8(ascii: "\n")) {
        let line = Array(buffer[..<end])
        buffer.removeSubrange(...end)
        return (line, true)
      }
      searched = buffer.count
      if isAtEnd {
        guard !buffer.isEmpty else { return nil }
        defer { buffer = [] }
        return (buffer, false)
      }
      guard buffer.count <= Self.lineBytesMax else {
        throw Failure(.invalidInput, "an input line is longer than 64 MiB")
      }
      let piece = Self.read(Self.pieceBytes)
      isAtEnd = piece.isEmpty
      buffer += isAtStart ? try Self.decoded(start: piece) : piece
      isAtStart = false
    }
  }

  private static func decoded(start: [UInt8]) throws -> [UInt8] {
    let rest: [UInt8] = EditedFile.isUTF16(start) ? try all(bytesMax: lineBytesMax) : []
    do throws(EditedFile.Failure) {
      return try EditedFile.decoded(start + rest)
    } catch {
      throw Failure(.invalidInput, "standard input: \(error)")
    }
  }

  /// Reads all of standard input. Throws when it has more than `bytesMax` bytes.
  static func all(bytesMax: Int) throws -> [UInt8] {
    var bytes: [UInt8] = []
    while true {
      let piece = read(pieceBytes)
      if piece.isEmpty { return bytes }
      bytes += piece
      guard bytes.count <= bytesMax else {
        throw Failure(.invalidInput, "the input is longer than \(bytesMax) bytes")
      }
    }
  }

  private static func read(_ count: Int) -> [UInt8] {
    [UInt8](unsafeUninitializedCapacity: count) { buffer, used in
      var got = -1
      repeat {
        got = Glibc.read(STDIN_FILENO, buffer.baseAddress, count)
      } while got < 0
        && errno == EINTR
      used = max(got, 0)
    }
  }
}
