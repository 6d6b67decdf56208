import MartletBase

/// Reads the tokens of a JSON text. Every function moves `offset` past what it has read.
struct JSONScanner {
  let text: UnsafeRawBufferPointer
  var offset: Int
  /// Whether a number may have any form that `Double` accepts, such as `007` or `1.`.
  var isLenient = false
  /// Whether more text may follow, so that a number at the end is incomplete. Requires `isLenient`.
  var isPartial = false

  func peek() throws(JSONSyntaxError) -> UInt8 {
    guard offset < text.count else { throw .unexpectedEnd }
    return text[offset]
  }

  mutating func skipSpace() {
    while offset < text.count {
      switch text[offset] {
      case 0x20, 0x09, 0x0A, 0x0D: offset += 1
      default: return
      }
    }
  }

  /// `place` describes the position in the error.
  mutating func separator(_ wanted: Unicode.Scalar, _ place: StaticString) throws(JSONSyntaxError) {
    let byte = try peek()
    guard byte == UInt8(ascii: wanted) else { throw .unexpected(byte, place.description) }
    offset += 1
  }

  /// Reads a value other than an object or array.
  mutating func scalar() throws(JSONSyntaxError) -> JSONTape.Kind {
    switch try peek() {
    case UInt8(ascii: "\""): return try string() ? .plainString : .escapedString
    case UInt8(ascii: "t"): return try literal("true", .true)
    case UInt8(ascii: "f"): return try literal("false", .false)
    case UInt8(ascii: "n"): return try literal("null", .null)
    default:
      if isLenient, try lenientNumber() { return .number }
      try number()
      return .number
    }
  }

  private mutating func literal(
    _ word: StaticString,
    _ kind: JSONTape.Kind
  ) throws(JSONSyntaxError) -> JSONTape.Kind {
    for position in 0..<word.utf8CodeUnitCount {
      let expected = word.utf8Start[position]
      let byte = try peek()
      guard byte == expected else {
        let wanted = Character(UnicodeScalar(expected))
        throw .unexpected(byte, "in literal \(word) (expecting '\(wanted)')")
      }
      offset += 1
    }
    return kind
  }

  /// Reads a string. Returns true when it has no escapes.
  private mutating func string() throws(JSONSyntaxError) -> Bool {
    var isPlain = true
    offset += 1
    while true {
      let byte = try peek()
      switch byte {
      case UInt8(ascii: "\""):
        offset += 1
        return isPlain
      case UInt8(ascii: "\\"):
        isPlain = false
        offset += 1
        try escape()
      case 0..<0x20:
        throw .unexpected(byte, "in string literal")
      default:
        offset += 1
      }
    }
  }

  private mutating func escape() throws(JSONSyntaxError) {
    let byte = try peek()
    switch byte {
    case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"), UInt8(ascii: "b"),
      UInt8(ascii: "f"), UInt8(ascii: "n"), UInt8(ascii: "r"), UInt8(ascii: "t"):
      offset += 1
    case UInt8(ascii: "u"):
      offset += 1
      for _ in 0..<4 {
        let digit = try peek()
        guard Hex.value(of: digit) != nil else {
          throw .unexpected(digit, "in \\u hexadecimal character escape")
        }
        offset += 1
      }
    default:
      throw .unexpected(byte, "in string escape code")
    }
  }

  /// Returns false, and reads nothing, when there is no such number.
  private mutating func lenientNumber() throws(JSONSyntaxError) -> Bool {
    guard Self.isDigit(text[offset]) || text[offset] == UInt8(ascii: "-") else { return false }
    let word = text[offset...].prefix(Self.lenientNumberBytesMax).prefix {
      Self.isDigit($0) || (0x61...0x7A).contains($0 | 0x20) || "+-.".utf8.contains($0)
    }
    if isPartial, word.endIndex == text.count { throw .unexpectedEnd }
    guard Double(String(decoding: word, as: UTF8.self)) != nil else { return false }
    offset = word.endIndex
    return true
  }

  private static let lenientNumberBytesMax = 1000

  /// Reads a number: an integer, which a fraction and an exponent may follow.
  private mutating func number() throws(JSONSyntaxError) {
    var byte = try peek()
    if byte == UInt8(ascii: "-") {
      offset += 1
      byte = try peek()
      guard Self.isDigit(byte) else { throw .unexpected(byte, "in numeric literal") }
    }
    guard Self.isDigit(byte) else { throw .unexpected(byte, "looking for beginning of value") }
    offset += 1
    if byte != UInt8(ascii: "0") { skipDigits() }
    if offset < text.count, text[offset] == UInt8(ascii: ".") {
      offset += 1
      try digits("after decimal point in numeric literal")
    }
    if offset < text.count, text[offset] | 0x20 == UInt8(ascii: "e") {
      offset += 1
      let sign = try peek()
      if sign == UInt8(ascii: "+") || sign == UInt8(ascii: "-") { offset += 1 }
      try digits("in exponent of numeric literal")
    }
  }

  private mutating func digits(_ place: String) throws(JSONSyntaxError) {
    let byte = try peek()
    guard Self.isDigit(byte) else { throw .unexpected(byte, place) }
    skipDigits()
  }

  private mutating func skipDigits() {
    while offset < text.count, Self.isDigit(text[offset]) { offset += 1 }
  }

  static func isDigit(_ byte: UInt8) -> Bool {
    byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9")
  }
}
