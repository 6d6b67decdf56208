import MartletBase
import Testing

@testable import MartletKeyTools

@Suite struct KeyFileTests {
  private func text(of pieces: [[UInt8]], _ random: inout SeededGenerator) -> [UInt8] {
    (0..<random.below(6)).flatMap { _ in pieces[random.below(pieces.count)] }
  }

  @Test func everyKeyHasAPathInsideTheDirectory() {
    let words: [String] = [
      "/", "/", ".", "%", "4", "1", "~", "#", "%raw", "raw", "%value", "%empty", ".bak",
      "Thumbs.db", "ü",
    ]
    let pieces: [[UInt8]] = words.map { Array($0.utf8) } + [[0], [0xFF]]
    var random = SeededGenerator(seed: 1)
    for _ in 0..<3000 {
      let key: [UInt8] = text(of: pieces, &random)
      let isRaw: Bool = random.below(2) == 0
      let path = KeyFileName.marking(
        KeyFileName.path(of: key),
        isRaw: isRaw,
        isDirectory: random.below(2) == 0
      )
      #expect(KeyFileName.key(of: path) == key)
      #expect(KeyFileName.isRaw(path) == isRaw)
      for name in path {
        #expect(!name.isEmpty && !KeyFileName.isIgnored(name))
        #expect(!name.contains(0) && !name.contains(UInt8(ascii: "/")))
      }
    }
  }

  @Test(
    arguments: [
      ("8080", "8080\n"), ("", ""), ("a\nb\n", "a\nb\n"), ("a\nb", "a\nb"), ("a\0", "a\0"),
      ("8080\n", nil), ("8080 ", nil), ("a\r\nb", nil), ("\u{FEFF}a", nil),
    ] as [(String, String?)]
  )
  func aValueIsRawOnlyIfTextWouldChangeIt(value: String, content: String?) {
    #expect(KeyFileContent.content(for: Array(value.utf8)) == content.map { Array($0.utf8) })
  }
}
