import Testing

@testable import MartletV2Keys

@Suite struct OrderedNamesTests {
  private let layout = KeyLayout()
  private let names = OrderedNames()

  private func node(_ name: some Collection<UInt8>) -> NodePath {
    NodePath(cleaning: "/queue".utf8).child(name)
  }

  /// The name of an in-order node is the next revision, or a higher number while earlier names are
  /// being written.
  @Test func namesAreTheNextRevisions() {
    #expect(names.next(after: 41) == Array("00000000000000000042".utf8))
    #expect(names.next(after: 41) == Array("00000000000000000043".utf8), "the first is under way")
    names.done()
    names.done()
    #expect(names.next(after: 7) == Array("00000000000000000008".utf8))
  }

  /// The next name comes after the last key, whatever other clients have written there.
  @Test(arguments: [
    ("00000000000000000042", 42), ("00000000000000000042x", 42), ("000000000042", 4_299_999_999),
    ("000000000042-x", 4_299_999_999), ("00000000009", 9_999_999_999),
  ])
  func theNextNameComesBehindTheLastKey(name: String, number: Int64) {
    let span = OrderedNames.span(from: node(names.next(after: 5)), layout)
    let next = layout.file(node(names.next(after: number)))
    for key in [layout.file(node(name.utf8)), layout.directory(node(name.utf8))] {
      #expect(span.key.lexicographicallyPrecedes(key) && key.lexicographicallyPrecedes(span.end))
      #expect(OrderedNames.number(at: key, in: span) == number)
      #expect(key.lexicographicallyPrecedes(next))
    }
  }
}
