import MartletClient
import MartletProto

/// How many keys there are below a prefix, and how much they take, for each directory there.
package struct KeyUsage: Sendable {
  package struct Sum: Sendable, Equatable {
    package var keys = 0
    /// The size of the keys and their values.
    package var bytes = 0
    /// Older versions of these keys that the store still has. Those of deleted keys are not counted.
    package var oldVersions = 0
    /// The size of the older versions, estimated from the present size of each key.
    package var oldBytes = 0

    var allBytes: Int { bytes + oldBytes }

    static func += (sum: inout Sum, other: Sum) {
      sum.keys += other.keys
      sum.bytes += other.bytes
      sum.oldVersions += other.oldVersions
      sum.oldBytes += other.oldBytes
    }
  }

  /// A directory, or a key that is in none.
  package struct Entry: Sendable {
    package let name: [UInt8]
    let isDirectory: Bool
    package var sum = Sum()
  }

  let prefix: [UInt8]
  /// How many levels of directories below the prefix are told apart.
  let depth: Int
  /// How many entries are kept.
  let limit: Int
  /// Whether a slash directly after the prefix ends a level, whose name is empty.
  package var countsLeadingSlash = true

  package private(set) var total = Sum()
  /// The largest entries; after `read` in this order.
  package private(set) var entries: [Entry] = []
  /// All other entries.
  package private(set) var otherCount = 0
  package private(set) var others = Sum()

  /// The entry of the last key. Keys come in order, so it gets no more of them when another one has begun.
  package private(set) var current: Entry?

  private static let historyEntriesMax: Int = 100_000

  package init(prefix: [UInt8], depth: Int, limit: Int) {
    self.prefix = prefix
    self.depth = max(1, depth)
    self.limit = max(1, limit)
  }

  /// Reads all keys below the prefix at a revision; 0 is the newest. `progress` gets the number of keys read so far,
  /// and of all.
  package mutating func read(
    _ connection: Connection,
    at revision: Int64,
    progress: (_ done: Int, _ total: Int) throws -> Void = { _, _ in }
  ) async throws {
    var bounds = HistoryBounds(connection)
    var count = 0
    for try await page in KeyPages<KeyFigures>(connection, prefix: prefix, revision: revision) {
      if count == 0 { count = Int(page.count) }
      var start: Int = 0
      while start < page.keyCount {
        let (keys, oldest) = try await bounds.run(in: page, from: start)
        let versions = try await Self.versions(of: keys, in: page, at: oldest, connection)
        add(page, keys: keys, oldest: oldest, versions)
        start = keys.upperBound
      }
      try progress(total.keys, count)
    }
    finish()
  }

  /// The entry whose deleted and overwritten values take the most, with their size. It reads the whole history below `outer`,
  /// which may be shorter than the prefix of the current keys.
  package func largestHistory(
    below outer: [UInt8],
    _ connection: Connection
  ) async throws -> (name: [UInt8], bytes: Int)? {
    var sums: [[UInt8]: Int] = [:]
    _ = try await connection.forEachChange(prefix: outer, from: 1, includesPrevious: true) {
      event in
      guard let old = event.previous else { return }
      let name: [UInt8] = old.key.withUnsafeBytes {
        entry(of: $0, from: sharedLength(with: old.key)).name
      }
      guard sums.count < Self.historyEntriesMax || sums[name] != nil else { return }
      sums[name, default: 0] += old.key.count + old.value.count
    }
    return sums.max { $0.value < $1.value }.map { ($0.key, $0.value) }
  }

  /// The versions that keys had at the oldest revision, for those of which it is not clear otherwise how many
  /// versions the store has: they existed then, and were changed since.
  private static func versions(
    of keys: Range<Int>,
    in page: KeyFigures,
    at oldest: Int64,
    _ connection: Connection
  ) async throws -> [Int: Int64] {
    let unclear = keys.filter { index in
      let figure = page.figures[index]
      return figure.createRevision <= oldest && figure.modRevision > oldest
    }
    guard let first = unclear.first, let last = unclear.last else { return [:] }
    var request = Etcdserverpb.RangeRequest(
      key: Array(page.names[page.range(first)]),
      rangeEnd: page.names[page.range(last)] + [0]
    )
    request.revision = oldest
    request.keysOnly = true
    var versions: [Int: Int64] = [:]
    var place = unclear[...]
    do {
      for try await old in KeyPages<KeyFigures>(connection, request) {
        for index in old.figures.indices {
          let name = old.names[old.range(index)]
          while let next = place.first,
            page.names[page.range(next)].lexicographicallyPrecedes(name)
          {
            place.removeFirst()
          }
          guard let next = place.first, page.names[page.range(next)] == name else { continue }
          versions[next] = old.figures[index].version
        }
      }
    } catch let error as ClientError where error.code == .compacted {
      // The store was compacted meanwhile, and with it these versions.
    }
    return versions
  }

  /// Adds the next keys: those of `page` at the positions `keys`, or all. `versions` has their versions at the revision `oldest`,
  /// by their positions.
  package mutating func add(
    _ page: KeyFigures,
    keys: Range<Int>? = nil,
    oldest: Int64,
    _ versions: [Int: Int64]
  ) {
    page.names.withUnsafeBytes { names in
      for index in keys ?? page.figures.indices {
        let figure: KeyFigures.Figure = page.figures[index]
        let name = UnsafeRawBufferPointer(rebasing: names[page.range(index)])
        var sum = Sum()
        sum.keys = 1
        sum.bytes = name.count + figure.valueBytes
        if figure.modRevision > oldest {
          let before = figure.createRevision > oldest ? 1 : versions[index] ?? figure.version
          sum.oldVersions = Int(max(0, figure.version - before))
        }
        sum.oldBytes = sum.oldVersions * sum.bytes
        if !(current.map { $0.isDirectory && name.starts(with: $0.name) } ?? false) {
          endEntry()
          current = entry(of: name)
        }
        current?.sum += sum
        total += sum
      }
    }
  }

  /// The length of the prefix, or for a key outside it, of the directory that contains both.
  private func sharedLength(with key: [UInt8]) -> Int {
    let common: Int = Array(zip(key, prefix).prefix { $0 == $1 }).count
    guard common < prefix.count else { return common }
    return prefix[..<common].lastIndex(of: UInt8(ascii: "/")).map { $0 + 1 } ?? 0
  }

  private func entry(of name: UnsafeRawBufferPointer, from start: Int? = nil) -> Entry {
    var end: Int = start ?? prefix.count
    if !countsLeadingSlash, end < name.count, name[end] == UInt8(ascii: "/") { end += 1 }
    for _ in 0..<depth {
      guard let slash = name[end...].firstIndex(of: UInt8(ascii: "/")) else {
        return Entry(name: Array(name), isDirectory: false)
      }
      end = slash + 1
    }
    return Entry(name: Array(name[..<end]), isDirectory: true)
  }

  /// Ends the current entry. Keys that belong to it must not follow.
  package mutating func endEntry() {
    guard let entry = current else { return }
    current = nil
    entries.append(entry)
    // Sorting seldom keeps this quick, however many entries there are.
    if entries.count / 2 - 500 > limit { cut() }
  }

  /// Takes away the entries that have ended, in the order of their names if none was cut off.
  package mutating func takeEntries() -> [Entry] {
    defer { entries = [] }
    return entries
  }

  private mutating func cut() {
    entries.sort { first, second in
      first.sum.allBytes == second.sum.allBytes
        ? first.name.lexicographicallyPrecedes(second.name)
        : first.sum.allBytes > second.sum.allBytes
    }
    for entry in entries.dropFirst(limit) {
      otherCount += 1
      others += entry.sum
    }
    entries.removeSubrange(min(limit, entries.count)...)
  }

  /// Ends the last entry, and sorts them.
  mutating func finish() {
    endEntry()
    cut()
  }
}
