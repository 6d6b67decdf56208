import MartletClient
package import MartletProto

/// Two ranges side by side: each name that a key has on one side or on both, in the order of the names. Neither
/// range is ever in memory as a whole.
package struct KeyPairs: AsyncSequence {
  /// The keys with a prefix at a revision; 0 is the current one. A key's name is what follows the prefix.
  package typealias Side = (prefix: [UInt8], revision: Int64)

  /// The two keys of a name; nil where there is none.
  package struct Element: Sendable {
    package let old: Mvccpb.KeyValue?
    package let new: Mvccpb.KeyValue?

    package var isEqual: Bool { old != nil && old?.value == new?.value }
  }

  private let old: SideReader
  private let new: SideReader

  /// When `isPrefix` is false, each side is the single key `prefix`.
  package init(_ connection: Connection, old: Side, new: Side, isPrefix: Bool = true) {
    self.old = SideReader(connection, old, isPrefix: isPrefix)
    self.new = SideReader(connection, new, isPrefix: isPrefix)
  }

  package func makeAsyncIterator() -> AsyncIterator { AsyncIterator(old: old, new: new) }

  package struct AsyncIterator: AsyncIteratorProtocol {
    fileprivate var old: SideReader
    fileprivate var new: SideReader

    package mutating func next() async throws -> Element? {
      let (left, right) = (try await old.peek(), try await new.peek())
      if let left, let right {
        let (leftName, rightName) = (old.name(of: left), new.name(of: right))
        if leftName.elementsEqual(rightName) { return Element(old: old.take(), new: new.take()) }
        return leftName.lexicographicallyPrecedes(rightName)
          ? Element(old: old.take(), new: nil) : Element(old: nil, new: new.take())
      }
      if left != nil { return Element(old: old.take(), new: nil) }
      return right == nil ? nil : Element(old: nil, new: new.take())
    }
  }

  /// Reads one side key by key.
  fileprivate struct SideReader {
    private let prefixCount: Int
    private var pages: KeyPages<Etcdserverpb.RangeResponse>.AsyncIterator
    private var page: ArraySlice<Mvccpb.KeyValue> = []

    init(_ connection: Connection, _ side: Side, isPrefix: Bool) {
      prefixCount = side.prefix.count
      var request = isPrefix ? .prefix(side.prefix) : Etcdserverpb.RangeRequest(key: side.prefix)
      request.revision = side.revision
      pages = KeyPages(connection, request).makeAsyncIterator()
    }

    func name(of pair: Mvccpb.KeyValue) -> ArraySlice<UInt8> { pair.key.dropFirst(prefixCount) }

    /// The next key, which `take` removes; nil at the end.
    mutating func peek() async throws -> Mvccpb.KeyValue? {
      while page.isEmpty {
        guard let next = try await pages.next() else { return nil }
        page = next.kvs[...]
      }
      return page.first
    }

    mutating func take() -> Mvccpb.KeyValue? { page.popFirst() }
  }
}
