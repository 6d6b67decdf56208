import MartletBase
import MartletProto

/// One level of the tree of keys, whose levels are the parts between slashes: the names that begin with a
/// prefix, cut behind the next slash. All of it is read at one revision.
///
/// What lies below a directory is counted and skipped, so that a level is read quickly however many keys there are.
package struct TreeLevel: AsyncSequence, Sendable {
  /// A key, or a directory: what keys with the same beginning have in common, up to a slash.
  package struct Element: Sendable, Equatable {
    /// The whole name, with the prefix. That of a directory ends with a slash.
    package let name: [UInt8]
    package let isDirectory: Bool
    /// How many keys it stands for.
    package var count: Int64 = 1
    /// That of a key; 0 if it has none, and for directories.
    package var lease: Int64 = 0
  }

  package let connection: Connection
  package let prefix: [UInt8]
  /// Where to begin; nil for the first name.
  var start: [UInt8]?
  /// The revision at which the keys are read; 0 is the newest.
  package var revision: Int64 = 0
  /// The first page, if it is known already.
  private var firstPage: Etcdserverpb.RangeResponse?

  package init(_ connection: Connection, below prefix: [UInt8], from start: [UInt8]? = nil) {
    self.connection = connection
    self.prefix = prefix
    self.start = start
  }

  /// The entry to which a key with this prefix belongs.
  static func entry(of key: [UInt8], below prefix: [UInt8]) -> Element {
    guard let slash = key.dropFirst(prefix.count).firstIndex(of: UInt8(ascii: "/")) else {
      return Element(name: key, isDirectory: false)
    }
    return Element(name: Array(key[...slash]), isDirectory: true)
  }

  /// The first level below this one that does not consist of a single directory.
  package func fork() async throws -> TreeLevel {
    var level = self
    while true {
      var entries = level.makeAsyncIterator()
      _ = try await entries.next()
      guard let inner = entries.onlyDirectory else { return level }
      level = inner
    }
  }

  package func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }

  package struct AsyncIterator: AsyncIteratorProtocol {
    private let level: TreeLevel
    /// The end of the level.
    private let end: [UInt8]
    private var entries: ArraySlice<Element> = []
    /// For the next page. Its range may end before the level does.
    private var request: Etcdserverpb.RangeRequest
    private var coming: PageFetch<Etcdserverpb.RangeResponse>?
    /// The next page, if it has come already.
    private var fetched: Etcdserverpb.RangeResponse?
    private var firstPage: Etcdserverpb.RangeResponse?
    private var firstEntry: Element?
    /// How many keys the level has behind those that were read or skipped.
    private var keysLeft: Int64 = 0
    private var window: RangeWindow
    /// The last directory that was skipped.
    private var lastName: [UInt8] = []

    private static let firstPageKeys: Int64 = 64
    private static let pageKeysMax: Int64 = 65_536
    /// Servers count so many keys in a moment.
    private static let quicklyCounted: Int64 = 10_000

    init(_ level: TreeLevel) {
      self.level = level
      request = .prefix(level.prefix)
      end = request.rangeEnd
      if let start = level.start, !start.isEmpty { request.key = start }
      request.revision = level.revision
      request.keysOnly = true
      request.limit = Self.firstPageKeys
      window = RangeWindow(of: level.prefix, end: end)
    }

    /// How many keys there are from `start` on. Known when the first entry has been read, as is `revision`.
    package var count: Int64 { firstPage?.count ?? 0 }
    package var revision: Int64 { request.revision }

    /// Where the entries begin that `next` has not returned; nil when it has returned all.
    package var rest: [UInt8]? { entries.first?.name ?? (keysLeft > 0 ? request.key : nil) }

    /// The level below the first entry, if that is a directory and there is no other entry. Known when the first entry
    /// has been read.
    package var onlyDirectory: TreeLevel? {
      guard let firstEntry, firstEntry.isDirectory, firstEntry.count == count, level.start == nil
      else { return nil }
      var inner = TreeLevel(level.connection, below: firstEntry.name)
      inner.revision = revision
      // It has the same keys.
      inner.firstPage = firstPage
      return inner
    }

    package mutating func next() async throws -> Element? {
      while entries.isEmpty {
        guard firstPage == nil || keysLeft > 0 else { return nil }
        try await read()
      }
      return entries.popFirst()
    }

    private mutating func read() async throws {
      let page = try await nextPage()
      if firstPage == nil {
        firstPage = page
        keysLeft = page.count
        if request.revision == 0 { request.revision = page.revision }
      }
      keysLeft -= Int64(page.kvs.count)
      var found = entries(of: page)
      defer {
        firstEntry = firstEntry ?? found.first
        entries = found[...]
      }
      guard page.more, let last = found.last, let lastKey = page.kvs.last?.key else {
        // The range was a part of the level.
        request.key = request.rangeEnd
        if request.rangeEnd == end { keysLeft = 0 }
        request.rangeEnd = window.widerEnd(from: request.key)
        return
      }
      // Larger pages pay off only where most keys are entries of their own.
      let isFlat = found.count * 2 > page.kvs.count
      request.limit =
        isFlat ? Swift.min(request.limit * 4, Self.pageKeysMax) : Self.firstPageKeys
      guard last.isDirectory else {
        request.key = lastKey + [0]
        return
      }
      request.key = RangeEnd.ofPrefix(last.name)
      // Names that are neighbours differ about where the last two did.
      let depth = RangeWindow.sharedCount(last.name, lastName) + 1
      lastName = last.name
      request.rangeEnd =
        keysLeft > Self.quicklyCounted
        ? window.end(behind: last.name.dropLast(), depth: Swift.max(depth, level.prefix.count + 1))
        : end
      if firstEntry == nil, found.count == 1, try await isAtEnd() {
        found[0].count += keysLeft
        keysLeft = 0
        return
      }
      // While the rest of the directory is counted, what follows it is on its way.
      if fetched == nil { coming = PageFetch(level.connection, request) }
      var rest = Etcdserverpb.RangeRequest(key: lastKey + [0], rangeEnd: request.key)
      rest.revision = request.revision
      rest.countOnly = true
      let count = try await level.connection.range(rest).count
      found[found.count - 1].count += count
      keysLeft -= count
    }

    /// Whether there are no keys where the next page is to begin. Then the last directory has all that are left, and
    /// need not be counted.
    private mutating func isAtEnd() async throws -> Bool {
      while true {
        let page = try await PageFetch<Etcdserverpb.RangeResponse>(level.connection, request).page()
        guard page.kvs.isEmpty else {
          fetched = page
          return false
        }
        guard request.rangeEnd != end else { return true }
        request.key = request.rangeEnd
        request.rangeEnd = window.widerEnd(from: request.key)
      }
    }

    private mutating func nextPage() async throws -> Etcdserverpb.RangeResponse {
      if firstPage == nil, let known = level.firstPage { return known }
      defer {
        coming = nil
        fetched = nil
      }
      if let fetched { return fetched }
      return try await (coming ?? PageFetch(level.connection, request)).page()
    }

    private func entries(of page: Etcdserverpb.RangeResponse) -> [Element] {
      var found: [Element] = []
      for pair in page.kvs {
        if let last = found.last, last.isDirectory, pair.key.starts(with: last.name) {
          found[found.count - 1].count += 1
          continue
        }
        var entry = TreeLevel.entry(of: pair.key, below: level.prefix)
        if !entry.isDirectory { entry.lease = pair.lease }
        found.append(entry)
      }
      return found
    }
  }
}
