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
    ("10MB", "10 MB"), ("1GiB", "1.0 GiB"), ("1536MiB", "1.5 GiB"), ("10GB", "10 GB"),
    ("1001B", "1.0 kB"), ("0B", "0 B"),
  ])
  func aChosenSizeKeepsItsUnit(exact: String, rounded: String) throws {
    let size: Int64 = try #require(ByteCount.parse(exact))
    #expect(ByteCount.exactText(size) == exact)
    #expect(ByteCount.text(size, like: size) == rounded)
  }

  @Test(arguments: [
    "", "GiB", "-1", "1.", ".5k", "1.2.3", "1XB", "1e3", "0.5", "9223372036854775808",
    "99999999999999999999PiB", String(repeating: "9", count: 50),
  ])
  func otherTextIsRejected(text: String) {
    #expect(ByteCount.parse(text) == nil)
  }
}
