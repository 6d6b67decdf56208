/// Hexadecimal text with two digits for each byte. It is written in lower case, and read in either case.
/// For a number without leading zeros, use `String(_:radix:)`.
@usableFromInline
package enum Hex {
  package static func encode(_ bytes: some Sequence<UInt8>) -> String {
    var digits: [UInt8] = []
    for byte in bytes {
      digits.append(digit(byte >> 4))
      digits.append(digit(byte & 15))
    }
    return String(decoding: digits, as: UTF8.self)
  }

  /// All digits of the number's type, such as 16 for an `Int64`. A negative number is in two's complement.
  package static func encode(_ number: some FixedWidthInteger) -> String {
    withUnsafeBytes(of: number.bigEndian) { encode($0) }
  }

  /// Nil unless the text consists of pairs of digits.
  package static func decode(_ text: some StringProtocol) -> [UInt8]? {
    let values: [UInt8] = text.utf8.compactMap(value)
    guard values.count == text.utf8.count, values.count.isMultiple(of: 2) else { return nil }
    return stride(from: 0, to: values.count, by: 2).map { values[$0] << 4 | values[$0 + 1] }
  }

  /// The digit for a value below 16.
  @inlinable
  package static func digit(_ value: UInt8, isUppercase: Bool = false) -> UInt8 {
    value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: isUppercase ? "A" : "a") + value - 10
  }

  @inlinable
  package static func value(of digit: UInt8) -> UInt8? {
    switch digit {
    case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
    case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
    case UInt8(ascii: "A")...UInt8(ascii: "F"): digit - UInt8(ascii: "A") + 10
    default: nil
    }
  }
}
