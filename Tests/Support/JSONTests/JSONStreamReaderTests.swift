import MartletJSON
import Testing

@Suite struct JSONStreamReaderTests {
  /// The events with their lines, then the error, if any. They must not depend on the size of the pieces.
  private func read(_ text: some Collection<UInt8>) -> String {
    let results = [1, 2, 3, 7, 4096].map { size in
      var rest = Array(text)[...]
      let reader = JSONStreamReader(stringBytesMax: 20) {
        defer { rest = rest.dropFirst(size) }
        return Array(rest.prefix(size))
      }
      var words: [String] = []
      do {
        while let event = try reader.next() {
          guard case .scalar(let bytes) = event else {
            words.append("\(event)")
            continue
          }
          words.append("\(String(decoding: bytes, as: UTF8.self))@\(reader.line)")
        }
      } catch {
        words = ["line \(reader.line): \(error)"]
      }
      return words.joined(separator: " ")
    }
    #expect(Set(results).count == 1, "\(results)")
    return results[0]
  }

  @Test(arguments: [
    ("", ""), ("[] {} 12", "arrayStart arrayEnd objectStart objectEnd 12@1"),
    (
      "{\"a\":\n\n[true, null,\n-1.5e3]}",
      "objectStart a@1 arrayStart true@3 null -1.5e3@4 arrayEnd objectEnd"
    ),
    (#""\ud83d\ude00\/é\ufffd""#, "😀/é\u{FFFD}@1"), ("007 1.", "007@1 1.@1"),
    ("[1,\n", "line 2: unexpected EOF"), ("\"a", "line 1: unexpected EOF"),
    ("[1,\n]", "line 2: invalid character ']' looking for beginning of value"),
    ("[1}", "line 1: invalid character '}' after array element"),
    ("[1x]", "line 1: invalid character 'x' after array element"),
    ("{\"a\" 1}", "line 1: invalid character '1' after object key"),
    ("\"\n\"", #"line 1: invalid character '\n' in string literal"#),
    (#""\ud83d""#, "line 1: a string has invalid UTF-8 or an unpaired surrogate"),
  ])
  func events(text: String, expected: String) {
    #expect(read(text.utf8) == expected)
  }

  @Test func limits() {
    func string(_ part: String, _ count: Int) -> String {
      read(("\"" + String(repeating: part, count: count) + "\"").utf8)
    }
    for part in ["a", #"\u0061"#] {
      #expect(string(part, 20) == String(repeating: "a", count: 20) + "@1")
      #expect(string(part, 21) == "line 1: a string is too long")
    }
    #expect(read([0x22, 0xFF, 0x22]).contains("invalid UTF-8"))
    #expect(read(repeatElement(UInt8(ascii: "["), count: 100)) == "line 1: unexpected EOF")
    #expect(read(repeatElement(UInt8(ascii: "["), count: 101)).hasSuffix("exceeded max depth"))
  }

  @Test(arguments: ["a", #"\\"#]) func anEndlessStringIsRejected(part: String) {
    var pieces = [Array("\"".utf8)]
    let reader = JSONStreamReader(stringBytesMax: 1000) { pieces.popLast() ?? Array(part.utf8) }
    #expect(throws: JSONSyntaxError.self) { try reader.next() }
  }
}
