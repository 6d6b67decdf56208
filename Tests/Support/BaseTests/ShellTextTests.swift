import MartletBase
import Testing

/// `Tests/crosslang/tools/test_shell_text.py` gives the results to real shells.
@Suite struct ShellTextTests {
  @Test(arguments: [
    ("https://a:1,unix://b", "https://a:1,unix://b"), ("-1", "-1"), ("a b", "'a b'"),
    ("$(a)", "'$(a)'"), ("~", "'~'"), ("=ls", "'=ls'"), ("it's", #"'it'\''s'"#),
    (#"a\b"#, #"'a'\\'b'"#), ("a'\u{301};b", "'a'\\''\u{301};b'"), ("", "VALUE"), ("a\nb", "VALUE"),
    ("\u{1B}[2K", "VALUE"), ("a\u{202E}b", "VALUE"),
  ])
  func valuesAreOneWord(text: String, word: String) {
    #expect(ShellText.value(text, or: "VALUE") == word)
  }

  @Test func anArgumentIsNeverAFlag() {
    #expect(ShellText.argument("--force", or: "NAME") == "NAME")
    #expect(ShellText.argument("a b", or: "NAME") == "'a b'")
  }

  @Test(arguments: [
    ("a=http://b:1", #"A="a=http://b:1""#), ("", #"A="""#), ("it's", #"A="it's""#),
    ("$(a)", "A='$(a)'"), ("`a`", "A='`a`'"), ("a!", "A='a!'"), (#"a"b"#, #"A='a"b'"#),
    ("a\nb", "A=VALUE"),
  ])
  func assignmentsExpandNothing(text: String, assignment: String) {
    #expect(ShellText.assignment("A", text) == assignment)
  }
}
