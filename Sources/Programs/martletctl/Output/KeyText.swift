/// Keys and values within a line of text, where they must not break the line or change how a terminal
/// works.
enum KeyText {
  /// The bytes themselves when all of them are printable, else in quotes with Go's escapes. Text that
  /// begins with a quotation mark is quoted too, so that nothing is ambiguous.
  static func line(_ bytes: [UInt8]) -> [UInt8] {
    isPlain(bytes) ? bytes : GoText.quoted(bytes)
  }

  /// Hexadecimal escapes for all bytes.
  static func hex(_ bytes: [UInt8]) -> [UInt8] {
    Array(bytes.map { "\\x\(GoText.hex(UInt32($0), 2))" }.joined().utf8)
  }

  /// Whether `line` leaves the bytes as they are.
  static func isPlain(_ bytes: [UInt8]) -> Bool {
    if bytes.first == UInt8(ascii: "\"") { return false }
    var index = 0
    while index < bytes.count {
      if (0x20..<0x7f).contains(bytes[index]) {
        index += 1
      } else if bytes[index] >= 0x80, let (scalar, length) = GoText.scalar(bytes, at: index),
        GoText.isPrintable(scalar)
      {
        index += length
      } else {
        return false
      }
    }
    return true
  }
}
