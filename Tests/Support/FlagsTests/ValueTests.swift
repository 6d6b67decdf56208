import MartletFlags
import Testing

@Suite("Values in Go's grammar") struct ValueTests {
  @Test(
    "integers",
    arguments: [
      ("0", 0), ("10", 10), ("-3", -3), ("+3", 3), ("0x1F", 31), ("0X1f", 31), ("0b101", 5),
      ("0o17", 15), ("017", 15), ("1_000", 1000), ("-0x10", -16), ("9223372036854775807", Int.max),
    ]
  )
  func integers(text: String, value: Int) {
    #expect(GoValue.integer(text) == value)
  }

  @Test(
    "no integers",
    arguments: [
      "", "-", "+", "--1", "+-1", "1.5", "1e3", "abc", "0x", "0x-1", "_1", "1_", "1__0", "08", " 1",
      "9223372036854775808",
    ]
  )
  func noIntegers(text: String) {
    #expect(GoValue.integer(text) == nil)
  }

  @Test("lists have commas or lines between their items")
  func lists() {
    #expect(TextList.items(" a, b\t,,c\r\n d\n") == ["a", "b", "c", "d"])
    #expect(TextList.items(" \r\n, ") == [])
    #expect(TextList.trimmed("\t a b \r\n") == "a b")
    #expect(TextList.trimmed(" \n") == "")
  }

  @Test("the words that a process was started with")
  func arguments() {
    #expect(ProcessArguments.texts == Array(CommandLine.arguments.dropFirst()))
  }
}
