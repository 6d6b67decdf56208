/// Reads integers in JSON's format for numbers, in which `1.0`, `10e-1` and `1e0` are all 1.
package enum JSONInteger {
  /// Larger exponents are treated as this one. No text is long enough for its digits to make up for either.
  private static let exponentMax = 1 << 40

  /// The value of `text`; nil when it is not a number, is not an integer or does not fit. Leading spaces and
  /// zeros are accepted. Takes time linear in the text.
  package static func value<Value: FixedWidthInteger>(of text: UnsafeRawBufferPointer) -> Value? {
    var rest = text.drop { $0 == 0x20 }
    let isNegative = rest.first == UInt8(ascii: "-")
    if isNegative { rest = rest.dropFirst() }
    let whole = rest.prefix(while: JSONScanner.isDigit)
    rest = rest.dropFirst(whole.count)
    var fraction = rest.prefix(0)
    if rest.first == UInt8(ascii: ".") {
      fraction = rest.dropFirst().prefix(while: JSONScanner.isDigit)
      guard !fraction.isEmpty else { return nil }
      rest = rest.dropFirst(1 + fraction.count)
    }
    guard !whole.isEmpty, let exponent = exponent(rest) else { return nil }

    // How many digits there are before the decimal point once the exponent has moved it.
    var left = whole.count + exponent
    var value: Value = 0
    for digits in [whole, fraction] {
      for digit in digits {
        let one = Value(digit - UInt8(ascii: "0"))
        guard left > 0 else {
          guard one == 0 else { return nil }
          continue
        }
        guard let next = append(one, to: value, isNegative) else { return nil }
        value = next
        left -= 1
      }
    }
    while left > 0, value != 0 {
      guard let next = append(0, to: value, isNegative) else { return nil }
      value = next
      left -= 1
    }
    return value
  }

  /// The exponent in `text`, such as `e-1`; 0 when that is empty, nil when it is something else.
  private static func exponent(_ text: Slice<UnsafeRawBufferPointer>) -> Int? {
    guard let first = text.first else { return 0 }
    guard first | 0x20 == UInt8(ascii: "e") else { return nil }
    var digits = text.dropFirst()
    let isNegative = digits.first == UInt8(ascii: "-")
    if isNegative || digits.first == UInt8(ascii: "+") { digits = digits.dropFirst() }
    guard !digits.isEmpty, digits.allSatisfy(JSONScanner.isDigit) else { return nil }
    let value = digits.reduce(0) { min($0 * 10 + Int($1 - UInt8(ascii: "0")), exponentMax) }
    return isNegative ? -value : value
  }

  private static func append<Value: FixedWidthInteger>(
    _ digit: Value,
    to value: Value,
    _ isNegative: Bool
  ) -> Value? {
    let (tens, isTooLarge) = value.multipliedReportingOverflow(by: 10)
    let (sum, isCarried) =
      isNegative ? tens.subtractingReportingOverflow(digit) : tens.addingReportingOverflow(digit)
    return isTooLarge || isCarried ? nil : sum
  }
}
