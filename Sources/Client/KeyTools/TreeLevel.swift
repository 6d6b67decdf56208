import MartletBase
import MartletClient
import MartletProto

/// One level of the tree of keys, whose levels are the parts between slashes: the names that begin with a
/// prefix, cut behind the next slash. All of it is read at one revision.
///
/// Each page of names continues after the last directory of the previous one. Small directories share large pages, and a
/// large directory takes one small page however many keys it has.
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
  /// The first page and the reader after it, if they are known already.
  private var beginning: Beginning?

  private typealias Reader = RangeReader<Etcdserverpb.RangeResponse>
  private typealias Beginning = (page: Etcdserverpb.RangeResponse, reader: Reader)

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
    private var reader: Reader
    private var entries: ArraySlice<Element> = []
    /// The last directory of the last page. The next page tells how many of its keys were skipped.
    private var open: Element?
    /// The number of keys after the last page.
    private var unreadCount: Int64 = 0
    private var beginning: Beginning?
    private var firstEntry: Element?
    /// The shortest time that a page has taken.
    private var roundTrip: Duration = .seconds(1)

    /// The approximate time to read one name.
    private static let nameTime: Duration = .microseconds(5)
    private static let smallDirectoryKeys: ClosedRange<Int64> = 256...4096

    init(_ level: TreeLevel) {
      self.level = level
      var request: Etcdserverpb.RangeRequest = .prefix(level.prefix)
      if let start = level.start, !start.isEmpty { request.key = start }
      request.revision = level.revision
      request.keysOnly = true
      reader = level.connection.reader(request, skips: true)
    }

    /// How many keys there are from `start` on. Known when the first entry has been read, as is `revision`.
    package var count: Int64 { beginning?.page.count ?? 0 }
    package var revision: Int64 { reader.revision }

    /// Where the entries begin that `next` has not returned; nil when it has returned all.
    package var rest: [UInt8]? { entries.first?.name ?? open?.name ?? reader.position }

    /// The level below the first entry, if that is a directory and there is no other entry. Known when the first entry
    /// has been read.
    package var onlyDirectory: TreeLevel? {
      guard let firstEntry, firstEntry.isDirectory, firstEntry.count == count, level.start == nil
      else { return nil }
      var inner = TreeLevel(level.connection, below: firstEntry.name)
      inner.revision = revision
      // It has the same keys.
      inner.beginning = beginning
      return inner
    }

    package mutating func next() async throws -> Element? {
      while entries.isEmpty, open != nil || reader.position != nil { try await read() }
      firstEntry = firstEntry ?? entries.first
      return entries.popFirst()
    }

    private mutating func read() async throws {
      let page: Etcdserverpb.RangeResponse = try await nextPage()
      var completed: Element? = open
      completed?.count += unreadCount - page.count
      unreadCount = page.count - Int64(page.keyCount)
      var found: [Element] = entries(of: page)
      let isSizeKnown: Bool = completed != nil || found.count > 1
      open = page.more && found.last?.isDirectory == true ? found.popLast() : nil
      if let open { reader.skip(to: RangeEnd.ofPrefix(open.name)) }
      entries = ((completed.map { [$0] } ?? []) + found)[...]
      let largest: Int64 = Swift.max(completed?.count ?? 0, open?.count ?? 0)
      reader.pageKeysMax = isSizeKnown && largest <= smallKeysMax ? .max : PageSize.firstKeys
    }

    /// The size up to which reading a directory's names is faster than skipping them.
    private var smallKeysMax: Int64 {
      let bounds: ClosedRange<Int64> = Self.smallDirectoryKeys
      let names = Int64(roundTrip / Self.nameTime)
      return Swift.min(Swift.max(names, bounds.lowerBound), bounds.upperBound)
    }

    /// An empty page at the end.
    private mutating func nextPage() async throws -> Etcdserverpb.RangeResponse {
      if beginning == nil, let known = level.beginning {
        beginning = known
        reader = known.reader
        return known.page
      }
      let start: ContinuousClock.Instant = .now
      let page: Etcdserverpb.RangeResponse = try await reader.next() ?? .init()
      roundTrip = Swift.min(roundTrip, start.duration(to: .now))
      beginning = beginning ?? (page, reader)
      return page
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
