import MartletFiles
import Testing

private let text = "name: größe 😀\r\nnext: b\n"

private func utf16(_ text: String, isBigEndian: Bool = false) -> [UInt8] {
  text.utf16.flatMap { unit in
    withUnsafeBytes(of: isBigEndian ? unit.bigEndian : unit.littleEndian) { Array($0) }
  }
}

@Suite struct EditedFileTests {
  @Test(arguments: [
    Array(text.utf8), Array("\u{FEFF}\(text)".utf8), utf16("\u{FEFF}" + text),
    utf16("\u{FEFF}" + text, isBigEndian: true),
  ])
  func everyEncodingGivesTheSameText(_ bytes: [UInt8]) throws {
    #expect(Array(try EditedFile.text(of: bytes).utf8) == Array(text.utf8))
    #expect(try EditedFile.decoded(bytes) == Array(text.utf8))
  }

  @Test(
    arguments: [[], [0xFF], [0, 0, 1], [0x61, 0], [0x61, 0xE4, 0x62], [0xEF, 0xBB]] as [[UInt8]]
  )
  func binaryContentIsUnchanged(_ bytes: [UInt8]) throws {
    #expect(try EditedFile.decoded(bytes) == bytes)
  }

  @Test func anErrorNamesTheCause() {
    let marked = utf16("\u{FEFF}a😀")
    let cases: [([UInt8], String)] = [
      (Array("a\n\nb".utf8) + [0xE4, 0x0A], "line 3 is not UTF-8"),
      (Array(marked.dropLast(1)), "invalid UTF-16"),
      (Array(marked.dropLast(2)), "invalid UTF-16"),
      (Array(marked.dropLast(3)), "invalid UTF-16"),
      (utf16("name: a"), "UTF-16 without a byte order mark"),
      (utf16("name: a", isBigEndian: true), "UTF-16 without a byte order mark"),
    ]
    for (bytes, cause) in cases {
      let error = #expect(throws: EditedFile.Failure.self) { try EditedFile.text(of: bytes) }
      #expect(error?.reason.contains(cause) == true, "\(bytes)")
    }
  }
}
