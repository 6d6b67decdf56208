import MartletYAML
import Testing

@Suite struct YAMLTests {
  private func error(_ text: String) -> YAMLSyntaxError? {
    #expect(throws: YAMLSyntaxError.self) { try YAMLComposer.compose(text) }
  }

  @Test func anchorsMergesAndRepeatedKeys() throws {
    let document = try YAMLFile.compose("a: &x {k: 1}\n<<: *x\nb: '~'\nb: ~\n---\n")
    let entries = YAMLFile.entries(try #require(document.root?.mapping))
    #expect(entries.map(\.key) == ["a", "b", "k"])
    #expect(entries.map(\.line) == [1, 4, 1])
    #expect(entries.map(\.value.isNull) == [false, true, false])
    #expect(document.overruledKeys == ["b"])
    #expect(try YAMLComposer.compose("# nothing\n").root == nil)
  }

  @Test func errorsHaveTheirLine() {
    #expect(error("a: 1\n---\nb: 2\n")?.line == 2)
    #expect(error("a: 1\nb: *x\n")?.line == 2)
    // Beyond libyaml's first buffer.
    let comments = String(repeating: "# " + String(repeating: "x", count: 97) + "\n", count: 500)
    #expect(error(comments + "a: \u{1}\n" + comments)?.line == 501)
  }

  @Test func nestingIsBounded() throws {
    func nested(_ depth: Int) -> String {
      String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
    }
    #expect(try YAMLComposer.compose(nested(100)).root != nil)
    #expect(error(nested(101))?.reason == "lists and mappings are nested too deeply")
  }

  @Test func theInputIsReadAsNeededAndItsErrorIsKept() {
    var pieces = 0
    let parser = YAMLParser {
      pieces += 1
      guard pieces < 10 else { throw CancellationError() }
      return Array("- !!binary YQ==\n".utf8)
    }
    var scalars: [YAMLParser.Scalar] = []
    let error = #expect(throws: YAMLSyntaxError.self) {
      while let event = try parser.nextEvent() {
        if case .scalar(let scalar) = event { scalars.append(scalar) }
      }
    }
    #expect(error?.inputError is CancellationError)
    #expect(scalars.first?.isBinary == true)
  }
}
