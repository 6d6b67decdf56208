import MartletBase
import MartletClient
import MartletKeyTools
import MartletProto

/// Draws all keys below a prefix as a tree, whose levels are the parts between slashes, while they are read.
///
/// Whether a directory is the last one of its parent decides how its line begins, and the keys that tell may be
/// far behind. The server counts the directory's keys then, so that no more than two pages are in memory.
struct TreeWriter {
  private let connection: Connection
  private let style: TreeStyle
  private let output: ([UInt8]) -> Void

  /// The keys that are not drawn yet, in their order.
  private var keys: ArraySlice<Mvccpb.KeyValue> = []
  /// The number of keys from the first of `keys` on.
  private var keysLeft: Int64 = 0
  private var hasMore = true
  private var request: Etcdserverpb.RangeRequest

  /// The directories of the last key: where each ends in that key, whether it is the last of its parent, and how many keys
  /// follow it.
  private var path: [(end: Int, isLast: Bool, keysAfter: Int64)] = []
  private var lastKey: [UInt8] = []

  private static let textBytesMax = 64 << 10

  init(
    _ connection: Connection,
    _ request: Etcdserverpb.RangeRequest,
    _ style: TreeStyle,
    output: @escaping ([UInt8]) -> Void
  ) {
    self.connection = connection
    self.request = request
    self.style = style
    self.output = output
  }

  mutating func run() async throws {
    var text: [UInt8] = []
    for try await page in KeyPages<Etcdserverpb.RangeResponse>(connection, request) {
      if request.revision <= 0 { request.revision = page.revision }
      keys = page.kvs[...]
      keysLeft = page.count
      hasMore = page.more
      while let pair = keys.first {
        try await draw(pair, &text)
        keys = keys.dropFirst()
        keysLeft -= 1
        if text.count > Self.textBytesMax {
          output(text)
          text = []
        }
      }
    }
    output(text)
  }

  private mutating func draw(_ pair: Mvccpb.KeyValue, _ text: inout [UInt8]) async throws {
    let key = pair.key
    // The directories that this key shares with the last one are drawn already.
    let shared = path.prefix { $0.end <= key.count && key[..<$0.end] == lastKey[..<$0.end] }
    path.removeSubrange(shared.endIndex...)
    lastKey = key
    for (end, isDirectory) in TreeStyle.parts(of: key).dropFirst(path.count) {
      let start = path.last?.end ?? 0
      let keysAfter: Int64 = keysLeft - (isDirectory ? try await count(of: key[..<end]) : 1)
      // The first level has no lines that go on, so it does not matter there.
      var isLast: Bool = path.last.map { $0.keysAfter == keysAfter } ?? true
      if request.hasRevisionFilter, !path.isEmpty {
        isLast = try await isLastMatch(key[..<end], isDirectory, below: key[..<start])
      }
      let value = end == key.count ? pair.value : nil
      let name = Array(key[start..<end])
      style.append(name, value, below: path.lazy.map(\.isLast), isLast: isLast, to: &text)
      if isDirectory { path.append((end, isLast, keysAfter)) }
    }
  }

  /// The number of keys in the directory that begins with the first of `keys`.
  private func count(of directory: ArraySlice<UInt8>) async throws -> Int64 {
    let inPage: Int = keys.prefix { $0.key.starts(with: directory) }.count
    guard inPage == keys.count, hasMore, !request.hasRevisionFilter else { return Int64(inPage) }
    var counting: Etcdserverpb.RangeRequest = rest(of: directory, from: lastKey)
    counting.countOnly = true
    return try await connection.range(counting).count
  }

  /// The request for a directory's keys from `start` on.
  private func rest(
    of directory: ArraySlice<UInt8>,
    from start: [UInt8]
  ) -> Etcdserverpb.RangeRequest {
    var rest: Etcdserverpb.RangeRequest = request
    rest.key = start
    let end: [UInt8] = RangeEnd.ofPrefix(Array(directory))
    if rest.rangeEnd == RangeEnd.none || end.lexicographicallyPrecedes(rest.rangeEnd) {
      rest.rangeEnd = end
    }
    return rest
  }

  /// Whether `parent` has no key after this part that passes the revision filters, which counts ignore.
  private func isLastMatch(
    _ part: ArraySlice<UInt8>,
    _ isDirectory: Bool,
    below parent: ArraySlice<UInt8>
  ) async throws -> Bool {
    // The first of the keys is the one that is being drawn.
    let next =
      isDirectory ? keys.first { !$0.key.starts(with: part) } : keys.dropFirst().first
    if let next { return !next.key.starts(with: parent) }
    guard hasMore else { return true }
    let start: [UInt8] = isDirectory ? RangeEnd.ofPrefix(Array(part)) : Array(part) + [0]
    var rest: Etcdserverpb.RangeRequest = rest(of: parent, from: start)
    guard rest.key.lexicographicallyPrecedes(rest.rangeEnd) else { return true }
    rest.keysOnly = true
    rest.limit = 1
    return try await connection.range(rest).kvs.isEmpty
  }
}
