import MartletProto

/// Finds the keys that the destination of a mirror has, and its source lacks. It reads the names of both in order.
package struct SurplusKeys {
  private typealias Pages = KeyPages<Etcdserverpb.RangeResponse>

  private var sourcePages: Pages.AsyncIterator
  private var destinationPages: Pages.AsyncIterator
  /// The rest of the source's current page.
  private var sourceKeys: ArraySlice<Mvccpb.KeyValue> = []
  private let sourcePrefix: [UInt8]
  private let destinationPrefix: [UInt8]

  /// The source is read at `revision`.
  package init(
    source: Connection,
    prefix sourcePrefix: [UInt8],
    revision: Int64,
    destination: Connection,
    prefix destinationPrefix: [UInt8]
  ) {
    self.sourcePrefix = sourcePrefix
    self.destinationPrefix = destinationPrefix
    sourcePages = Self.names(source, prefix: sourcePrefix, revision: revision)
    destinationPages = Self.names(destination, prefix: destinationPrefix, revision: 0)
  }

  private static func names(
    _ connection: Connection,
    prefix: [UInt8],
    revision: Int64
  ) -> Pages.AsyncIterator {
    var pages = Pages(connection, prefix: prefix, revision: revision)
    pages.request.keysOnly = true
    return pages.makeAsyncIterator()
  }

  /// The next such keys, at least one; nil after the last.
  package mutating func next() async throws -> [[UInt8]]? {
    let fences: [[UInt8]] = MirrorWriter.fenceKeys(prefix: destinationPrefix)
    while let page = try await destinationPages.next() {
      var surplus: [[UInt8]] = []
      for pair in page.kvs where !fences.contains(pair.key) {
        let original: [UInt8] = sourcePrefix + pair.key.dropFirst(destinationPrefix.count)
        if try await !sourceHas(original) { surplus.append(pair.key) }
      }
      if !surplus.isEmpty { return surplus }
    }
    return nil
  }

  /// The keys of successive calls must ascend.
  private mutating func sourceHas(_ key: [UInt8]) async throws -> Bool {
    while true {
      sourceKeys = sourceKeys.drop { $0.key.lexicographicallyPrecedes(key) }
      if let first = sourceKeys.first { return first.key == key }
      guard let page = try await sourcePages.next() else { return false }
      sourceKeys = page.kvs[...]
    }
  }
}
