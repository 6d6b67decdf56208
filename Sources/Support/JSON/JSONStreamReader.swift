/// The next part of a JSON text.
package enum JSONEvent: Equatable {
  case arrayStart, arrayEnd, objectStart, objectEnd
  /// The content of a string or a field name, or a number or a Boolean as it is written.
  case scalar([UInt8])
  case null
}

/// Reads JSON that people may have written, piece by piece, so that a large file is never in memory as a whole.
///
/// Several values may follow each other, as `jq` writes them, and numbers such as `007` are accepted. Strings
/// must be valid Unicode: they are never altered.
package final class JSONStreamReader {
  /// The line of the last event or error, counted from 1.
  package private(set) var line = 1

  private let input: () throws -> [UInt8]
  private let stringBytesMax: Int
  private var parser = JSONParser(depthMax: 100)
  private var buffer: [UInt8] = []
  /// Where the next token, or the white space before it, begins in `buffer`.
  private var offset = 0
  private var isAtEnd = false

  /// `input` returns the next piece of the text, and an empty one at its end.
  package init(stringBytesMax: Int, input: @escaping () throws -> [UInt8]) {
    self.stringBytesMax = stringBytesMax
    self.input = input
  }

  /// The next event; nil at the end. Throws `JSONSyntaxError`, or the error of the input.
  package func next() throws -> JSONEvent? {
    while true {
      do {
        if let event = try buffer.withUnsafeBytes({ try event(in: $0) }) { return event }
      } catch JSONSyntaxError.unexpectedEnd {
        guard isAtEnd else {
          try refill()
          continue
        }
        guard parser.isAtTop, offset == buffer.count else { throw JSONSyntaxError.unexpectedEnd }
        return nil
      }
    }
  }

  /// Reads one token. Returns nil for a separator.
  private func event(in text: UnsafeRawBufferPointer) throws -> JSONEvent? {
    var scanner = JSONScanner(text: text, offset: offset, isLenient: true, isPartial: !isAtEnd)
    scanner.skipSpace()
    line += text[offset..<scanner.offset].count { $0 == UInt8(ascii: "\n") }
    offset = scanner.offset
    let token = try parser.next(&scanner)
    offset = scanner.offset
    switch token {
    case .separator: return nil
    case .end(let isObject, _): return isObject ? .objectEnd : .arrayEnd
    case .value(.object, _): return .objectStart
    case .value(.array, _): return .arrayStart
    case .value(.null, _): return .null
    case .value(_, let range):
      let (bytes, isIntact) = unescapedBytes(UnsafeRawBufferPointer(rebasing: text[range]))
      guard bytes.count <= stringBytesMax else { throw JSONSyntaxError.stringTooLong }
      guard isIntact, String(validating: bytes, as: UTF8.self) != nil else {
        throw JSONSyntaxError.invalidUnicode
      }
      return .scalar(bytes)
    }
  }

  /// Reads more text behind the incomplete token. Its length at least doubles, so that scanning it again and
  /// again takes linear time.
  private func refill() throws {
    buffer.removeFirst(offset)
    offset = 0
    // An escape is at most five bytes longer than the character that it stands for.
    let shortest = buffer.count - 1 - 5 * buffer.count { $0 == UInt8(ascii: "\\") }
    guard max(shortest, buffer.count / 6 - 1) <= stringBytesMax else {
      throw JSONSyntaxError.stringTooLong
    }
    let wanted = 2 * buffer.count
    repeat {
      let piece = try input()
      isAtEnd = piece.isEmpty
      buffer += piece
    } while buffer.count < wanted && !isAtEnd
  }
}
