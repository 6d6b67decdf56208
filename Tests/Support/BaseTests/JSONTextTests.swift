import MartletBase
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

  @Test(arguments: [0, 7, 10, -1, Int64.max, Int64.min]) func numbers(value: Int64) {
    var writer = ByteWriter(capacity: 16)
    writer.append(decimal: value)
    #expect(String(decoding: writer.bytes, as: UTF8.self) == String(value))
  }
}
