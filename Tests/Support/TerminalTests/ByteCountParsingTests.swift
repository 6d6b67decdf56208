import MartletTerminal
import Testing

struct ByteCountParsingTests {
  @Test func unitsAreDecimalOrBinary() {
    let sizes: [String: Int64] = [
      "0": 0, "17": 17, "17B": 17, "2k": 2000, "500MB": 500_000_000, "1GiB": 1 << 30,
      "1.5 gib": 3 << 29, "4Ki": 4096, "9223372036854775807": .max,
    ]
    for (text, size) in sizes { #expect(ByteCount.parse(text) == size, "\(text)") }
  }

  @Test(arguments: [
    "", "GiB", "-1", "1.", ".5k", "1.2.3", "1XB", "1e3", "0.5", "9223372036854775808",
    "99999999999999999999PiB", String(repeating: "9", count: 50),
  ])
  func otherTextIsRejected(text: String) {
    #expect(ByteCount.parse(text) == nil)
  }
}
