import MartletBase
import MartletJSON
import Testing

@Suite struct JSONTextTests {
  private func quoted(_ bytes: [UInt8]) -> String {
    var writer = ByteWriter(capacity: 16)
    bytes.withUnsafeBytes { writer.append(quoted: $0) }
    return String(decoding: writer.bytes, as: UTF8.self)
  }

  @Test func whatIsEscaped() {
    #expect(quoted(Array("a\"\\\n\r\t\u{1}\u{1F}b".utf8)) == #""a\"\\\n\r\t\u0001\u001fb""#)
    #expect(quoted(Array("<a>&\u{2028}\u{2029}é🐦".utf8)) == #""\u003ca\u003e\u0026\u2028\u2029é🐦""#)
    #expect(quoted([0x61, 0xFF, 0xC3, 0x62, 0xE2, 0x80]) == #""a\ufffd\ufffdb\ufffd\ufffd""#)
    #expect(quoted([]) == #""""#)
  }

  @Test(arguments: [
    (0, 0, "1970-01-01T00:00:00Z"), (0, 6, "1970-01-01T00:00:00.000000Z"),
    (1_700_000_000_012_000_000, 0, "2023-11-14T22:13:20.012Z"),
    (1_700_000_000_000_000_001, 6, "2023-11-14T22:13:20.000000001Z"),
  ])
  func timestamps(nanoseconds: Int, digitsMin: Int, text: String) {
    var writer = ByteWriter(capacity: 16)
    writer.append(timestamp: Int64(nanoseconds), digitsMin: digitsMin)
    #expect(String(decoding: writer.bytes, as: UTF8.self) == text)
  }

  @Test(arguments: [0, 7, 10, -1, Int64.max, Int64.min]) func numbers(value: Int64) {
    var writer = ByteWriter(capacity: 16)
    writer.append(decimal: value)
    #expect(String(decoding: writer.bytes, as: UTF8.self) == String(value))
  }
}
