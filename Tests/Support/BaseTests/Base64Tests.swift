import MartletBase
import Testing

@Suite struct Base64Tests {
  @Test(arguments: [
    ("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foob", "Zm9vYg=="),
  ])
  func vectors(text: String, encoded: String) {
    let bytes = Array(text.utf8)
    let bare = String(encoded.prefix { $0 != "=" })
    #expect(Base64.encode(bytes) == encoded)
    #expect(Base64.encode(bytes, isPadded: false) == bare)
    #expect(Base64.decode(encoded.utf8) == bytes)
    #expect(Base64.decode(bare.utf8) == bytes)
  }

  @Test func eitherAlphabetAndLineBreaks() {
    #expect(Base64.decode("-_+/\r\n-_+/".utf8) == Base64.decode("+/+/+/+/".utf8))
  }

  @Test(arguments: ["Z", "Zm9vY", "Zg=x", "Z g", "Zg===", "Zm9v!"])
  func refuses(text: String) {
    #expect(Base64.decode(text.utf8) == nil)
  }
}
