import MartletFlags

/// Why a text is not JSON, worded as by Go's JSON parser, which etcd's gateway uses.
package enum JSONSyntaxError: Error, CustomStringConvertible {
  case unexpectedEnd
  /// An invalid byte, and a description of where it was found.
  case unexpected(UInt8, String)
  case tooDeep(UInt8)
  case tooLong

  package var description: String {
    switch self {
    case .unexpectedEnd: "unexpected EOF"
    case .unexpected(let byte, let place): "invalid character \(Self.quote(byte)) \(place)"
    case .tooDeep(let byte): "invalid character \(Self.quote(byte)) exceeded max depth"
    case .tooLong: "request body too large"
    }
  }

  /// The error, with an explanation if its cause is easily overlooked: a typographic quotation mark, for
  /// example, or a text in UTF-16. `rest` is the text from the error on.
  func explained(by rest: Slice<UnsafeRawBufferPointer>) -> JSONSyntaxError {
    guard case .unexpected(let byte, let place) = self, byte == rest.first else { return self }
    if byte == 0 || byte >= 0xFE {
      return .unexpected(byte, place + " (the text seems to be in UTF-16; send it in UTF-8)")
    }
    let character = String(decoding: rest.prefix(4), as: UTF8.self)
    guard let objection = TypographicMark.objection(to: character) else { return self }
    return .unexpected(byte, place + " (\(objection))")
  }

  private static func quote(_ byte: UInt8) -> String {
    switch byte {
    case UInt8(ascii: "'"): #"'\''"#
    case UInt8(ascii: "\\"): #"'\\'"#
    case 0x0A: #"'\n'"#
    case 0x0D: #"'\r'"#
    case 0x09: #"'\t'"#
    // A byte beyond ASCII is shown as the Unicode character with that number.
    case 0x20..<0x7F, 0xA1..<0xAD, 0xAE...0xFF: "'\(Character(UnicodeScalar(byte)))'"
    default: "'\\x" + (byte < 16 ? "0" : "") + String(byte, radix: 16) + "'"
    }
  }
}

/// One JSON text, checked and divided into its values without building them: there is a row for each value,
/// in the order of the text. Stepping over a value takes one look-up, however large the value is.
///
/// The work is linear in the text, and so is the memory: a row for each value, which takes at least two
/// bytes of the text together with its comma or brackets.
package struct JSONTape {
  package enum Kind: UInt8 {
    case null
    case `true`
    case `false`
    case number
    /// A string without escapes.
    case plainString
    case escapedString
    /// Followed by the rows of a key and a value in turn.
    case object
    case array
  }

  package struct Row {
    /// Where the value begins in the text; for a string, after its opening quote.
    package var start: UInt32
    package var end: UInt32
    /// The index of the first row after those of the value and all that it contains.
    package var next: UInt32
    package var kind: Kind

    package var range: Range<Int> { Int(start)..<Int(end) }
  }

  /// How deep arrays and objects may nest. The deepest useful message, a nested transaction, takes three
  /// levels for each transaction.
  static let depthMax = 256
  /// The longest text, in bytes. Offsets in it must fit in 32 bits.
  static let textBytesMax = 1 << 30

  package private(set) var rows: ContiguousArray<Row> = []
  /// The rows of the objects and arrays that have not ended yet, the innermost last.
  private var open: ContiguousArray<Int> = []

  package init() {}

  /// Reads the first value at or after `offset`, and moves `offset` past it. Returns false when there is only
  /// white space.
  package mutating func read(
    _ text: UnsafeRawBufferPointer,
    at offset: inout Int
  ) throws(JSONSyntaxError) -> Bool {
    guard text.count <= Self.textBytesMax else { throw .tooLong }
    rows.removeAll(keepingCapacity: true)
    open.removeAll(keepingCapacity: true)
    var scanner = JSONScanner(text: text, offset: offset)
    if offset == 0, text.starts(with: Self.byteOrderMark) {
      scanner.offset = Self.byteOrderMark.count
    }
    scanner.skipSpace()
    offset = scanner.offset
    guard scanner.offset < text.count else { return false }
    do throws(JSONSyntaxError) {
      try values(&scanner)
    } catch {
      throw error.explained(by: text[scanner.offset...])
    }
    offset = scanner.offset
    return true
  }

  /// The byte order mark of UTF-8, which RFC 8259 allows parsers to ignore.
  private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

  /// Reads one value and all that is in it.
  private mutating func values(_ scanner: inout JSONScanner) throws(JSONSyntaxError) {
    try value(&scanner)
    while let container = open.last {
      if rows[container].kind == .object {
        try continueObject(container, &scanner)
      } else {
        try continueArray(container, &scanner)
      }
    }
  }

  private mutating func add(_ kind: Kind, _ start: Int, _ end: Int) {
    rows.append(
      Row(start: UInt32(start), end: UInt32(end), next: UInt32(rows.count + 1), kind: kind)
    )
  }

  /// Reads a scalar whole, or the beginning of a container.
  private mutating func value(_ scanner: inout JSONScanner) throws(JSONSyntaxError) {
    scanner.skipSpace()
    let start = scanner.offset
    let byte = try scanner.peek()
    switch byte {
    case UInt8(ascii: "{"), UInt8(ascii: "["):
      guard open.count < Self.depthMax else { throw .tooDeep(byte) }
      scanner.offset += 1
      open.append(rows.count)
      add(byte == UInt8(ascii: "{") ? .object : .array, start, start)
    case UInt8(ascii: "\""):
      let isPlain = try scanner.string()
      add(isPlain ? .plainString : .escapedString, start + 1, scanner.offset - 1)
    case UInt8(ascii: "t"):
      try scanner.literal("true")
      add(.true, start, scanner.offset)
    case UInt8(ascii: "f"):
      try scanner.literal("false")
      add(.false, start, scanner.offset)
    case UInt8(ascii: "n"):
      try scanner.literal("null")
      add(.null, start, scanner.offset)
    default:
      try scanner.number()
      add(.number, start, scanner.offset)
    }
  }

  private mutating func close(_ container: Int, _ scanner: inout JSONScanner) {
    scanner.offset += 1
    rows[container].end = UInt32(scanner.offset)
    rows[container].next = UInt32(rows.count)
    open.removeLast()
  }

  /// Reads the next member, or the end, of the innermost object.
  private mutating func continueObject(
    _ container: Int,
    _ scanner: inout JSONScanner
  ) throws(JSONSyntaxError) {
    scanner.skipSpace()
    var byte = try scanner.peek()
    if byte == UInt8(ascii: "}") { return close(container, &scanner) }
    if rows.count > container + 1 {
      guard byte == UInt8(ascii: ",") else {
        throw .unexpected(byte, "after object key:value pair")
      }
      scanner.offset += 1
      scanner.skipSpace()
      byte = try scanner.peek()
    }
    guard byte == UInt8(ascii: "\"") else {
      throw .unexpected(byte, "looking for beginning of object key string")
    }
    let start = scanner.offset
    let isPlain = try scanner.string()
    add(isPlain ? .plainString : .escapedString, start + 1, scanner.offset - 1)
    scanner.skipSpace()
    let colon = try scanner.peek()
    guard colon == UInt8(ascii: ":") else { throw .unexpected(colon, "after object key") }
    scanner.offset += 1
    try value(&scanner)
  }

  /// Reads the next element, or the end, of the innermost array.
  private mutating func continueArray(
    _ container: Int,
    _ scanner: inout JSONScanner
  ) throws(JSONSyntaxError) {
    scanner.skipSpace()
    let byte = try scanner.peek()
    if byte == UInt8(ascii: "]") { return close(container, &scanner) }
    if rows.count > container + 1 {
      guard byte == UInt8(ascii: ",") else { throw .unexpected(byte, "after array element") }
      scanner.offset += 1
    }
    try value(&scanner)
  }
}
