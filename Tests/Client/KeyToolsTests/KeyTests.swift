import MartletBase
import MartletProto
import Testing

@testable import MartletKeyTools

/// What is worked out about keys, without a server.
@Suite struct KeyTests {
  /// A page as it comes from a server.
  private func page(_ pairs: [Mvccpb.KeyValue]) throws -> KeyFigures {
    var response = Etcdserverpb.RangeResponse()
    response.kvs = pairs
    response.count = Int64(pairs.count)
    return try KeyFigures(decoding: response.encoded())
  }

  private func pair(
    _ key: String,
    bytes: Int,
    create: Int64 = 5,
    mod: Int64 = 5,
    version: Int64 = 1
  ) -> Mvccpb.KeyValue {
    Mvccpb.KeyValue(
      key: Array(key.utf8),
      createRevision: create,
      modRevision: mod,
      version: version,
      value: [UInt8](repeating: 0, count: bytes)
    )
  }

  @Test func figuresHaveEverythingButTheValues() throws {
    let page = try page([pair("ab", bytes: 3), pair("c", bytes: 0, mod: 7, version: 2)])
    #expect(page.keyCount == 2)
    #expect(page.contentBytes == 6)
    #expect(page.lastKey == Array("c".utf8))
    #expect(page.names[page.range(0)].elementsEqual("ab".utf8))
    #expect(page.figures[1].version == 2)
    #expect(throws: DecodeError.self) { try KeyFigures(decoding: [0xff]) }
  }

  @Test func usageByDirectory() throws {
    var usage = KeyUsage(prefix: Array("r/".utf8), depth: 1, limit: 1)
    usage.add(try page([pair("r/a/1", bytes: 5), pair("r/a/2", bytes: 5)]), oldest: 1, [:])
    // A directory goes on behind a page, and a key may lie in none.
    usage.add(try page([pair("r/a/3", bytes: 5), pair("r/b", bytes: 100)]), oldest: 1, [:])
    usage.finish()
    #expect(usage.total.keys == 4)
    #expect(usage.total.bytes == 15 + 115 + 3)
    #expect(usage.entries.map(\.name) == [Array("r/b".utf8)])
    #expect(usage.otherCount == 1)
    #expect(usage.others.keys == 3)
  }

  /// Only versions behind the last compaction are still there.
  @Test func oldVersions() throws {
    var usage = KeyUsage(prefix: [], depth: 1, limit: 10)
    let pairs = [
      pair("a", bytes: 9, create: 2, mod: 4, version: 3),  // Not changed since.
      pair("b", bytes: 9, create: 12, mod: 15, version: 4),  // Made since.
      pair("c", bytes: 9, create: 3, mod: 20, version: 10),  // Had version 7 then.
    ]
    usage.add(try page(pairs), oldest: 10, [2: 7])
    #expect(usage.total.oldVersions == 0 + 3 + 3)
    #expect(usage.total.oldBytes == 6 * 10)
  }

  // MARK: Levels of the tree

  @Test(arguments: [
    ("app/db/url", "app/", "app/db/"), ("app/db", "app/", "app/db"), ("app/", "app/", "app/"),
    ("/a", "", "/"), ("a", "", "a"), ("a//b", "a/", "a//"),
  ])
  func anEntryIsNamedByItsNextPart(key: String, prefix: String, name: String) {
    let entry = TreeLevel.entry(of: Array(key.utf8), below: Array(prefix.utf8))
    #expect(entry.name == Array(name.utf8))
    #expect(entry.isDirectory == (name != prefix && name.hasSuffix("/")))
  }

  // MARK: Texts

  @Test func linesThatDiffer() {
    func text(_ old: String?, _ new: String?) -> [String] {
      LineDifference(old.map { Array($0.utf8) }, new.map { Array($0.utf8) }).lines.map { line in
        let sign = [.same: " ", .removed: "-", .added: "+", .gap: "~"][line.kind] ?? ""
        return sign + String(decoding: line.text, as: UTF8.self)
      }
    }
    #expect(text("a\nb", "a\nc") == [" a", "-b", "+c"])
    #expect(text(nil, "a\nb") == ["+a", "+b"])
    #expect(text("1\n2\n3\n4", "1\n2\n3\n5") == ["~", " 2", " 3", "-4", "+5"])
    #expect(text("a", "a") == ["~"])
  }

  @Test(
    arguments: [
      (["b"], false, false, "a\nxbx\nc", ["xbx"]), (["B"], false, true, "b\nab", ["b", "ab"]),
      (["a.c"], false, true, "abc\nA.C", ["A.C"]),
      (["^b|c$"], true, false, "ab\nba\nac", ["ba", "ac"]),
      (["x"], false, false, "", []),
    ] as [([String], Bool, Bool, String, [String])]
  )
  func patterns(
    pattern: [String],
    isRegex: Bool,
    ignoresCase: Bool,
    text: String,
    found: [String]
  ) throws {
    let pattern = try TextPattern(
      Array(pattern[0].utf8),
      isRegex: isRegex,
      ignoresCase: ignoresCase
    )
    let lines = pattern.lines(in: Array(text.utf8))
    #expect(lines.map { String(decoding: $0, as: UTF8.self) } == found)
  }

  /// Long lines are searched with another form of the expression. Without it, the first two cases take minutes.
  @Test(arguments: [
    ("[a-z]+Z", false), ("a.*Z", false), ("a+\u{1}", true), ("^a+x|^b+", false), ("x+|end$", true),
    ("^end.*", false), ("e.*d", true), ("(d) *\\1", false), ("(s) *\\1", true), ("e+\\)", true),
    ("x|e+)x", false), ("x|e+) ", true),
  ])
  func expressionsInALongLine(expression: String, isFound: Bool) throws {
    let line: [UInt8] = Array(repeating: 97, count: 400_000) + [1, 0] + Array("e) ss end".utf8)
    let pattern = try TextPattern(Array(expression.utf8), isRegex: true, ignoresCase: false)
    let lines: [ArraySlice<UInt8>] = pattern.lines(in: Array("1\n".utf8) + line + Array("\n2".utf8))
    #expect(lines.map(\.count) == (isFound ? [line.count] : []))
  }

  @Test(arguments: [
    ("hello", "Say Hello", false, 4), ("hello", "Say Hello", true, nil),
    ("Hello", "Say Hello", true, 4), ("aab", "aaab", true, 1), ("o", "o", true, 0),
    ("ab", "a", true, nil), ("ab", "", false, nil), ("É", "é", false, 0), ("[", "{", false, nil),
    ("É", "é", true, nil), ("äpfel", "ß ÄPFEL", false, 3), ("οδος", "ΟΔΟΣ", false, 0),
  ])
  func whereATextIs(text: String, bytes: String, isExact: Bool, place: Int?) {
    let pattern = TextPattern(Array(text.utf8), ignoresCase: !isExact)
    #expect(pattern.firstMatch(in: Array(bytes.utf8)) == place)
  }

  @Test func linesOfText() {
    #expect(KeyText.line(Array("a b ü".utf8)) == Array("a b ü".utf8))
    #expect(KeyText.line(Array("a\nb".utf8)) == Array(#""a\nb""#.utf8))
    #expect(KeyText.line(Array("\"a".utf8)) == Array(#""\"a""#.utf8))
    // A mark that turns the direction of text around.
    #expect(KeyText.line(Array("a\u{202e}b".utf8)) == Array(#""a\u202eb""#.utf8))
    #expect(KeyText.line([0xff]) == Array(#""\xff""#.utf8))
  }

  @Test func anInvalidPatternIsAnErrorOfTheArgument() {
    let error = #expect(throws: InputError.self) {
      try TextPattern(Array("(".utf8), isRegex: true, ignoresCase: false)
    }
    #expect(error?.kind == .argument)
    #expect(error?.description.hasPrefix(#"bad regular expression "(": unmatched"#) == true)
  }
}
