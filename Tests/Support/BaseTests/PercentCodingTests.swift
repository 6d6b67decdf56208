import MartletBase
import Testing

@Suite struct PercentCodingTests {
  @Test func everyByteSurvives() {
    let bytes = Array(UInt8.min...UInt8.max)
    let text = PercentCoding.encode(bytes)
    #expect(PercentCoding.invalidEscape(in: text.utf8) == nil)
    #expect(PercentCoding.decode(text.utf8, isForm: true) == bytes)
  }

  @Test func onlyUnreservedCharactersAndMarksArePlain() {
    #expect(PercentCoding.encode("aZ0-._~/ +é".utf8) == "aZ0-._~%2F%20%2B%C3%A9")
    #expect(PercentCoding.encode("a/b:".utf8, keeping: "/") == "a/b%3A")
  }

  @Test func aPlusIsASpaceOnlyInAForm() {
    #expect(PercentCoding.decode("a+%2b".utf8) == Array("a++".utf8))
    #expect(PercentCoding.decode("a+%2b".utf8, isForm: true) == Array("a +".utf8))
  }
}
