import MartletKeyTools

/// Reads and formats numbers and texts as Go does.
enum GoText {
  /// The result of Go's `strconv.ParseInt`: a number or an error message.
  enum Parsed<Number: FixedWidthInteger & Sendable>: Sendable {
    case value(Number)
    case objection(String)

    var value: Number? { if case .value(let value) = self { value } else { nil } }
    var objection: String? { if case .objection(let text) = self { text } else { nil } }
  }

  /// Reads a signed number. When `radix` is 0, the prefixes 0x, 0o, 0b and 0 select the radix.
  static func parseInteger(_ text: String, radix: Int = 0) -> Parsed<Int64> {
    parse(text, radix: radix, "ParseInt")
  }

  static func parseUnsigned(_ text: String, radix: Int) -> Parsed<UInt64> {
    parse(text, radix: radix, "ParseUint")
  }

  private static func parse<Number: FixedWidthInteger>(
    _ text: String,
    radix: Int,
    _ function: String
  ) -> Parsed<Number> {
    var digits = Substring(text)
    let sign = digits.hasPrefix("-") || digits.hasPrefix("+") ? String(digits.removeFirst()) : ""
    var radix = radix
    if radix == 0 {
      radix = 10
      if let named = ["0x": 16, "0o": 8, "0b": 2][digits.prefix(2).lowercased()] {
        digits = digits.dropFirst(2)
        radix = named
      }
      if radix == 10, digits.hasPrefix("0"), digits.count > 1 {
        digits = digits.dropFirst()
        radix = 8
      }
    }
    let isDigit: (Character) -> Bool = { ($0.hexDigitValue ?? radix) < radix && $0.isASCII }
    guard !digits.isEmpty, digits.allSatisfy(isDigit), sign.isEmpty || Number.isSigned else {
      return .objection("strconv.\(function): parsing \(quoted(text)): invalid syntax")
    }
    guard let number = Number((sign == "-" ? "-" : "") + digits, radix: radix) else {
      return .objection("strconv.\(function): parsing \(quoted(text)): value out of range")
    }
    return .value(number)
  }

  /// The text in quotes, as Go's `%q` formats it.
  static func quoted(_ text: String) -> String { KeyText.quoted(RawText.bytes(text)) }

  static func quoted(_ bytes: [UInt8]) -> [UInt8] { Array(KeyText.quoted(bytes).utf8) }
}
