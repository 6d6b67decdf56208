import MartletBase
import Testing

@Suite struct URLCredentialsTests {
  @Test(arguments: [
    ("https://ann:secret@host:2379/", "https://xxxxx@host:2379/"),
    ("http://token@host", "http://xxxxx@host"),
    ("ann:s@c/r t@host:2379", "xxxxx@host:2379"),
    ("http://host:2379", "http://host:2379"),
    ("", ""),
  ])
  func masks(text: String, expected: String) {
    #expect(URLCredentials.masked(text) == expected)
  }
}
