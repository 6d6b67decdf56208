import Testing

@testable import MartletKeyTools

@Suite struct ValueSyntaxTests {
  private func objection(_ old: String, _ new: String) -> String? {
    ValueSyntax.objection(to: Array(new.utf8), replacing: Array(old.utf8))
  }

  @Test(arguments: [
    (#"{"a": 1}"#, #"{"a": 1,}"#, "JSON"), ("[1]", "[1] [2]", "JSON"), ("{}", "", "JSON"),
    ("{}", "a: 1", "JSON"), ("a: 1", "a: [1", "YAML"), ("a: 1", "a: 1\n\tb: 2", "line 2"),
    ("- a", "- *b", "alias"), ("a: 1", "a: 1\na: 2", "repeated"),
    ("a: 1\n---\nb: 2", "a: 1\n---\nb: 'x", "YAML"),
    ("a: 1", String(repeating: "[", count: 100_000), "YAML"),
  ])
  func aBrokenDocumentIsNoticed(old: String, new: String, word: String) {
    #expect(objection(old, new)?.contains(word) == true)
  }

  @Test(arguments: [
    ("12", "twelve"), ("hello", "a: b: c"), ("", "{"), ("{broken", "{still"),
    ("{}", "\u{FEFF}[1]\r\n"),
    ("{a: 1}", "b: 2"), ("a: 1", "a: 1\r\n---\r\nb: 2"), ("Note: hello", "hello"),
  ])
  func otherEditsPass(old: String, new: String) {
    #expect(objection(old, new) == nil)
  }
}
