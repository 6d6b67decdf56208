/// Reads JSON part by part.
final class JSONEvents: TextEventReader {
  private let file: TextFile
  private var piece: [UInt8] = []
  private var place = 0
  private(set) var line = 1

  /// What may come next.
  private enum Expected {
    case value, valueOrEnd, name, nameOrEnd, colon, commaOrEnd
  }

  private var expected = Expected.value
  /// For each open bracket, whether it is that of an object.
  private var isObject: [Bool] = []

  private static let depthMax = 100

  init(_ file: TextFile) {
    self.file = file
  }

  /// The next byte, which stays where it is; nil at the end.
  private func peek() throws -> UInt8? {
    while place == piece.count {
      piece = try file.next()
      place = 0
      if piece.isEmpty { return nil }
    }
    return piece[place]
  }

  private func defect(_ reason: String) -> TextDefect { TextDefect(reason: reason, line: line) }

  func next() throws -> TextEvent? {
    while let byte = try peek() {
      switch byte {
      case UInt8(ascii: "\n"):
        line += 1
        place += 1
      case UInt8(ascii: " "), UInt8(ascii: "\t"), UInt8(ascii: "\r"): place += 1
      case UInt8(ascii: ",") where expected == .commaOrEnd && !isObject.isEmpty:
        place += 1
        expected = isObject.last == true ? .name : .value
      case UInt8(ascii: ":") where expected == .colon:
        place += 1
        expected = .value
      default: return try part(byte)
      }
    }
    guard isObject.isEmpty else { throw defect("the file ends in the middle") }
    return nil
  }

  private func part(_ byte: UInt8) throws -> TextEvent {
    switch (byte, expected) {
    case (UInt8(ascii: "["), .value), (UInt8(ascii: "["), .valueOrEnd), (UInt8(ascii: "{"), .value),
      (UInt8(ascii: "{"), .valueOrEnd):
      guard isObject.count < Self.depthMax else { throw defect("too many brackets") }
      place += 1
      isObject.append(byte == UInt8(ascii: "{"))
      expected = byte == UInt8(ascii: "{") ? .nameOrEnd : .valueOrEnd
      return byte == UInt8(ascii: "{") ? .mapStart : .listStart
    case (UInt8(ascii: "]"), .valueOrEnd), (UInt8(ascii: "]"), .commaOrEnd):
      guard isObject.last == false else { break }
      return close(.listEnd)
    case (UInt8(ascii: "}"), .nameOrEnd), (UInt8(ascii: "}"), .commaOrEnd):
      guard isObject.last == true else { break }
      return close(.mapEnd)
    case (UInt8(ascii: "\""), .name), (UInt8(ascii: "\""), .nameOrEnd):
      expected = .colon
      return .scalar(try string())
    case (UInt8(ascii: "\""), .value), (UInt8(ascii: "\""), .valueOrEnd):
      endValue()
      return .scalar(try string())
    case (_, .value), (_, .valueOrEnd): return try word()
    default: break
    }
    let found = String(Character(Unicode.Scalar(byte))).debugDescription
    throw defect("\(found) is not possible here")
  }

  private func close(_ event: TextEvent) -> TextEvent {
    place += 1
    isObject.removeLast()
    endValue()
    return event
  }

  /// Several values may follow each other at the top, as `jq` writes them.
  private func endValue() { expected = isObject.isEmpty ? .value : .commaOrEnd }

  /// A number, `true`, `false` or `null`.
  private func word() throws -> TextEvent {
    var word: [UInt8] = []
    while let byte = try peek(), Self.isWordByte(byte), word.count < 1000 {
      word.append(byte)
      place += 1
    }
    let text = String(decoding: word, as: UTF8.self)
    let isNumber = word.first.map { (0x30...0x39).contains($0) || $0 == 0x2d } ?? false
    guard isNumber && Double(text) != nil || ["true", "false", "null"].contains(text) else {
      throw defect(word.isEmpty ? "this is not JSON" : "\(text.debugDescription) is not JSON")
    }
    endValue()
    return text == "null" ? .null : .scalar(word)
  }

  private static func isWordByte(_ byte: UInt8) -> Bool {
    (0x30...0x39).contains(byte) || (0x61...0x7a).contains(byte | 0x20) || "+-.".utf8.contains(byte)
  }

  // MARK: Strings

  private func string() throws -> [UInt8] {
    place += 1
    var text: [UInt8] = []
    while try peek() != nil {
      // Most text has no escapes and is taken in long pieces.
      let end = piece[place...].firstIndex { $0 == 0x22 || $0 == 0x5c || $0 < 0x20 } ?? piece.count
      text += piece[place..<end]
      place = end
      guard text.count <= KeyCommands.valueBytesMax else { throw defect("a text is too long") }
      guard place < piece.count else { continue }
      let byte = piece[place]
      place += 1
      if byte == 0x5c {
        try escape(&text)
      } else if byte == 0x22 {
        guard String(validating: text, as: UTF8.self) != nil else {
          throw defect("a text is not UTF-8")
        }
        return text
      } else {
        throw defect("a text has a line break or another control character")
      }
    }
    throw defect("the file ends in the middle of a text")
  }

  private static let escapes: [UInt8: UInt8] = [
    UInt8(ascii: "\""): 0x22, UInt8(ascii: "\\"): 0x5c, UInt8(ascii: "/"): 0x2f,
    UInt8(ascii: "b"): 8, UInt8(ascii: "f"): 12, UInt8(ascii: "n"): 10, UInt8(ascii: "r"): 13,
    UInt8(ascii: "t"): 9,
  ]

  private func escape(_ text: inout [UInt8]) throws {
    guard let kind = try peek() else { throw defect("the file ends in the middle of a text") }
    place += 1
    if let byte = Self.escapes[kind] { return text.append(byte) }
    guard kind == UInt8(ascii: "u") else { throw defect("a text has an unknown escape") }
    let value = try unit()
    if UTF16.isLeadSurrogate(value) {
      guard try peek() == 0x5c else { throw defect("a text has half of a character") }
      place += 1
      guard try peek() == UInt8(ascii: "u") else { throw defect("a text has half of a character") }
      place += 1
      let second = try unit()
      guard UTF16.isTrailSurrogate(second) else { throw defect("a text has half of a character") }
      text += String(decoding: [value, second], as: UTF16.self).utf8
      return
    }
    guard !UTF16.isTrailSurrogate(value) else { throw defect("a text has half of a character") }
    text += String(decoding: [value], as: UTF16.self).utf8
  }

  private func unit() throws -> UInt16 {
    var digits: [UInt8] = []
    while digits.count < 4, let byte = try peek() {
      digits.append(byte)
      place += 1
    }
    guard digits.allSatisfy({ Character(Unicode.Scalar($0)).isHexDigit }),
      let value = UInt16(String(decoding: digits, as: UTF8.self), radix: 16), digits.count == 4
    else { throw defect("a text has an unknown escape") }
    return value
  }
}
