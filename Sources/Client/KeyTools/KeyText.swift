import MartletBase

/// Keys and values within a line of text, where they must not break the line or change how a terminal
/// works.
package enum KeyText {
  /// The bytes themselves when all of them are printable, else in quotes with Go's escapes. Text that
  /// begins with a quotation mark is quoted too, so that nothing is ambiguous.
  package static func line(_ bytes: [UInt8]) -> [UInt8] {
    isPlain(bytes) ? bytes : Array(quoted(bytes).utf8)
  }

  /// Hexadecimal escapes for all bytes.
  package static func hex(_ bytes: [UInt8]) -> [UInt8] {
    Array(bytes.map { "\\x\(Hex.encode($0))" }.joined().utf8)
  }

  /// Whether `line` leaves the bytes as they are.
  package static func isPlain(_ bytes: [UInt8]) -> Bool {
    if bytes.first == UInt8(ascii: "\"") { return false }
    var index = 0
    while index < bytes.count {
      if (0x20..<0x7f).contains(bytes[index]) {
        index += 1
      } else if bytes[index] >= 0x80, let (scalar, length) = scalar(bytes, at: index),
        isPrintable(scalar)
      {
        index += length
      } else {
        return false
      }
    }
    return true
  }

  /// The bytes in quotes, as Go's `%q` formats them. They may be invalid UTF-8.
  package static func quoted(_ bytes: [UInt8]) -> String {
    var result = "\""
    var index = 0
    while index < bytes.count {
      guard let (scalar, length) = scalar(bytes, at: index) else {
        result += "\\x\(Hex.encode(bytes[index]))"
        index += 1
        continue
      }
      result += escaped(scalar)
      index += length
    }
    return result + "\""
  }

  private static let escapes: [Unicode.Scalar: String] = [
    "\u{07}": "\\a", "\u{08}": "\\b", "\u{0c}": "\\f", "\n": "\\n", "\r": "\\r", "\t": "\\t",
    "\u{0b}": "\\v", "\\": "\\\\", "\"": "\\\"",
  ]

  private static func escaped(_ scalar: Unicode.Scalar) -> String {
    if let escape = escapes[scalar] { return escape }
    if isPrintable(scalar) { return String(Character(scalar)) }
    if scalar.value < 0x80 { return "\\x\(Hex.encode(UInt8(scalar.value)))" }
    return scalar.value < 0x10000
      ? "\\u\(Hex.encode(UInt16(scalar.value)))" : "\\U\(Hex.encode(scalar.value))"
  }

  private static func isPrintable(_ scalar: Unicode.Scalar) -> Bool {
    if scalar.value < 0x80 { return (0x20..<0x7f).contains(scalar.value) }
    return switch scalar.properties.generalCategory {
    case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator,
      .paragraphSeparator, .spaceSeparator:
      false
    default: true
    }
  }

  /// The scalar that begins at `index`, and its length in bytes. Returns nil when the bytes there are
  /// invalid UTF-8.
  package static func scalar(_ bytes: [UInt8], at index: Int) -> (Unicode.Scalar, Int)? {
    if bytes[index] < 0x80 { return (Unicode.Scalar(bytes[index]), 1) }
    let length = bytes[index] >= 0xf0 ? 4 : bytes[index] >= 0xe0 ? 3 : 2
    guard bytes[index] >= 0xc2, index + length <= bytes.count else { return nil }
    guard let text = String(validating: bytes[index..<index + length], as: UTF8.self),
      let scalar = text.unicodeScalars.first, text.unicodeScalars.count == 1
    else { return nil }
    return (scalar, length)
  }
}
