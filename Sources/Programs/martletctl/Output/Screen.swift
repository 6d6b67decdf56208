import Glibc

/// The size of the terminal on which a table is redrawn.
struct Screen {
  let columns: Int
  let rows: Int

  /// Nil if standard output is not redrawn, or if its size is unknown.
  static var current: Screen? {
    var size = winsize()
    let result = withUnsafeMutablePointer(to: &size) {
      ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), UnsafeMutableRawPointer($0))
    }
    guard Streams.usesColour, result == 0, size.ws_col > 0, size.ws_row > 0 else { return nil }
    return Screen(columns: Int(size.ws_col), rows: Int(size.ws_row))
  }

  /// The number of rows that a line takes when it wraps.
  func height(of line: String) -> Int {
    max(1, (Self.width(of: line) + columns - 1) / columns)
  }

  /// The line, with an ellipsis in place of the part that would wrap.
  func truncated(_ line: String) -> String {
    guard Self.width(of: line) > columns else { return line }
    var used = 0
    let visible = line.prefix { character in
      used += Self.width(of: character)
      return used < columns
    }
    return visible + "…"
  }

  static func width(of text: String) -> Int {
    text.reduce(0) { $0 + width(of: $1) }
  }

  /// An upper bound: wide characters begin at U+1100.
  private static func width(of character: Character) -> Int {
    character.unicodeScalars.contains { $0.value >= 0x1100 } ? 2 : 1
  }
}
