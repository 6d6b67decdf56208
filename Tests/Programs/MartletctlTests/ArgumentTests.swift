import Testing

@testable import martletctl

/// The arguments of `cp`, `mv` and `put --ttl`.
@Suite struct ArgumentTests {
  @Test func names() {
    func names(_ source: String, _ destination: String, isPrefix: Bool = false) -> [String] {
      let names = CopyCommands.names(
        Array(source.utf8),
        Array(destination.utf8),
        isPrefix: isPrefix
      )
      return [names.source, names.destination].map { String(decoding: $0, as: UTF8.self) }
        + [names.isPrefix ? "all" : "one"]
    }
    #expect(names("a/", "b") == ["a/", "b/", "all"])
    #expect(names("a/", "") == ["a/", "", "all"])
    #expect(names("a/x", "b") == ["a/x", "b", "one"])
    #expect(names("a/x", "b/") == ["a/x", "b/x", "one"])
    #expect(names("a", "b", isPrefix: true) == ["a", "b", "all"])
  }

  @Test func secondsOfALife() throws {
    #expect(try KeyCommands.seconds("90") == 90)
    #expect(try KeyCommands.seconds("1h30m") == 5400)
    #expect(try KeyCommands.seconds("1500ms") == 2)
    #expect(try KeyCommands.seconds("1.5d30m") == 131_400)
    for bad in ["0", "-1", "x", "", "0s", "d", "0d", "1d-1h", "1h1d", "1d1d", "1d5"] {
      #expect(throws: Failure.self) { try KeyCommands.seconds(bad) }
    }
  }
}
