/// Reads values of flags in the notations that Go accepts.
package enum GoValue {
  /// Reads a boolean; nil when the text is not one.
  package static func bool(_ text: String) -> Bool? {
    switch text {
    case "1", "t", "T", "true", "TRUE", "True": true
    case "0", "f", "F", "false", "FALSE", "False": false
    default: nil
    }
  }

  /// Reads an integer; nil when the text is not one. It is decimal unless it begins with 0x, 0o, 0b, or
  /// with 0 for octal. Underscores between digits are allowed.
  package static func integer(_ text: String) -> Int? {
    digits(text).flatMap { Int($0.signed, radix: $0.radix) }
  }

  /// Whether the text has the syntax of an integer, however large.
  static func isInteger(_ text: String) -> Bool { digits(text) != nil }

  private static func digits(_ text: String) -> (signed: String, radix: Int)? {
    let sign = text.hasPrefix("-") ? "-" : ""
    let body = text.hasPrefix("-") || text.hasPrefix("+") ? text.dropFirst() : text[...]
    guard body.first != "_", body.last != "_", !body.contains("__") else { return nil }
    let plain = String(body).filter { $0 != "_" }
    let named = ["0x": 16, "0o": 8, "0b": 2][plain.prefix(2).lowercased()]
    let radix = named ?? (plain.first == "0" ? 8 : 10)
    let digits = plain.dropFirst(named == nil ? 0 : 2)
    let areDigits = digits.allSatisfy { $0.isASCII && ($0.hexDigitValue ?? radix) < radix }
    return areDigits && !digits.isEmpty ? (sign + String(digits), radix) : nil
  }
}
