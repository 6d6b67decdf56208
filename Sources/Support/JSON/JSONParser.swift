/// The grammar of JSON, token by token. `JSONTape` uses it for a text in memory, `JSONStreamReader` for one that
/// arrives in pieces.
struct JSONParser {
  enum Token {
    /// A field name, a scalar, or the opening bracket of an object or array. The range of a string is without
    /// its quotes.
    case value(JSONTape.Kind, Range<Int>)
    /// A closing bracket. `opening` is the number of `value` tokens before the matching opening bracket.
    case end(isObject: Bool, opening: Int)
    /// A comma or a colon.
    case separator
  }

  private enum Expected {
    case value, valueOrEnd, name, nameOrEnd, colon, commaOrEnd
  }

  private let depthMax: Int
  private var expected = Expected.value
  /// The objects and arrays that have not ended yet, the innermost last.
  private var open: ContiguousArray<(isObject: Bool, opening: Int)> = []
  private var valueCount = 0

  init(depthMax: Int) {
    self.depthMax = depthMax
  }

  /// Whether no object or array is open. Another value may follow.
  var isAtTop: Bool { open.isEmpty }

  /// Reads the token at the scanner's offset, which must not be white space. An error leaves the parser
  /// unchanged, so that the token can be read again when more text has arrived.
  @inline(__always)
  mutating func next(_ scanner: inout JSONScanner) throws(JSONSyntaxError) -> Token {
    let byte = try scanner.peek()
    let isInObject = open.last?.isObject == true
    switch expected {
    case .valueOrEnd where byte == UInt8(ascii: "]"), .nameOrEnd where byte == UInt8(ascii: "}"),
      .commaOrEnd where byte == UInt8(ascii: isInObject ? "}" : "]"):
      scanner.offset += 1
      let closed = open.removeLast()
      expected = isAtTop ? .value : .commaOrEnd
      return .end(isObject: closed.isObject, opening: closed.opening)
    case .commaOrEnd:
      try scanner.separator(",", isInObject ? "after object key:value pair" : "after array element")
      expected = isInObject ? .name : .value
      return .separator
    case .colon:
      try scanner.separator(":", "after object key")
      expected = .value
      return .separator
    case .name, .nameOrEnd:
      guard byte == UInt8(ascii: "\"") else {
        throw .unexpected(byte, "looking for beginning of object key string")
      }
      return try scalar(&scanner, then: .colon)
    case .value, .valueOrEnd:
      let isObject = byte == UInt8(ascii: "{")
      guard isObject || byte == UInt8(ascii: "[") else {
        return try scalar(&scanner, then: isAtTop ? .value : .commaOrEnd)
      }
      guard open.count < depthMax else { throw .tooDeep(byte) }
      open.append((isObject, valueCount))
      valueCount += 1
      scanner.offset += 1
      expected = isObject ? .nameOrEnd : .valueOrEnd
      return .value(isObject ? .object : .array, scanner.offset - 1..<scanner.offset)
    }
  }

  private mutating func scalar(
    _ scanner: inout JSONScanner,
    then next: Expected
  ) throws(JSONSyntaxError) -> Token {
    let start = scanner.offset
    let kind = try scanner.scalar()
    let quotes = kind == .plainString || kind == .escapedString ? 1 : 0
    expected = next
    valueCount += 1
    return .value(kind, start + quotes..<scanner.offset - quotes)
  }
}
