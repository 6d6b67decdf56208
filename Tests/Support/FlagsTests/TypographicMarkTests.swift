import MartletFlags
import Testing

@Suite("Marks of word processors") struct TypographicMarkTests {
  @Test(arguments: [
    ("\u{201C}a\u{201D}", "U+201C"), ("\u{2013}name", "use -"), ("\u{A0}x", "U+00A0"),
  ])
  func objections(word: String, text: String) {
    #expect(TypographicMark.objection(to: word)?.contains(text) == true)
  }

  @Test func plainWordsAreFine() {
    for word in ["", "a", "-a", "\"a\"", "größe", "a\u{2013}b", "日本"] {
      #expect(TypographicMark.objection(to: word) == nil)
      #expect(TypographicMark.flagName(word) == nil)
    }
  }

  @Test func flagsThatWereMeant() {
    #expect(TypographicMark.flagName("\u{2013}prefix=true") == "prefix")
    #expect(TypographicMark.flagName("\u{2014}prefix") == "prefix")
    #expect(TypographicMark.flagName("\u{2013}-prefix") == "prefix")
    #expect(TypographicMark.flagName("\u{2013}") == nil)
    #expect(TypographicMark.objection(anywhereIn: "data\u{2013}dir")?.contains("U+2013") == true)
  }
}
