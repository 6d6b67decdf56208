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
    let sign = text.hasPrefix("-") ? "-" : ""
    let digits = text.hasPrefix("-") || text.hasPrefix("+") ? text.dropFirst() : text[...]
    guard let first = digits.first, first.isHexDigit, let last = digits.last, last != "_",
      !digits.contains("__")
    else { return nil }
    let plain = digits.filter { $0 != "_" }
    for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2)]
    where plain.prefix(2).lowercased() == prefix {
      let number = plain.dropFirst(2)
      return number.first?.isHexDigit == true ? Int(sign + number, radix: radix) : nil
    }
    return Int(sign + plain, radix: first == "0" && plain.count > 1 ? 8 : 10)
  }
}
