import MartletBase
import MartletKeyTools
import MartletProto

/// Draws all keys below a prefix as a tree, whose levels are the parts between slashes, while they are read.
///
/// Whether a directory is the last one of its parent decides how its line begins, and the keys that tell may be
/// far behind. The server is asked then, so that no more than two pages are in memory.
struct TreeWriter {
  private let connection: Connection
  private let style: TreeStyle
  private let output: ([UInt8]) -> Void

  /// The keys that are not drawn yet, in their order.
  private var keys: ArraySlice<Mvccpb.KeyValue> = []
  private var hasMore = true
  private var request: Etcdserverpb.RangeRequest

  /// The directories of the last key: where each ends in that key, and whether it is the last of its parent.
  private var path: [(end: Int, isLast: Bool)] = []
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
      if request.revision == 0 { request.revision = page.revision }
      keys = page.kvs[...]
      hasMore = page.more
      while let pair = keys.first {
        try await draw(pair, &text)
        keys = keys.dropFirst()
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
      let isLast = try await isLast(key[..<end], isDirectory, below: key[..<start])
      let value = end == key.count ? pair.value : nil
      let name = Array(key[start..<end])
      style.append(name, value, below: path.lazy.map(\.isLast), isLast: isLast, to: &text)
      if isDirectory { path.append((end, isLast)) }
    }
  }

  /// Whether `parent` has nothing behind this part of it.
  private func isLast(
    _ part: ArraySlice<UInt8>,
    _ isDirectory: Bool,
    below parent: ArraySlice<UInt8>
  ) async throws -> Bool {
    // The first level has no lines that go on, so it does not matter there.
    if parent.isEmpty { return true }
    // The first of the keys is the one that is being drawn.
    let next =
      isDirectory ? keys.first { !$0.key.starts(with: part) } : keys.dropFirst().first
    if let next { return !next.key.starts(with: parent) }
    guard hasMore else { return true }
    var rest = request
    rest.key = isDirectory ? RangeEnd.ofPrefix(Array(part)) : part + [0]
    let end = RangeEnd.ofPrefix(Array(parent))
    if rest.rangeEnd == RangeEnd.none || end.lexicographicallyPrecedes(rest.rangeEnd) {
      rest.rangeEnd = end
    }
    guard rest.key.lexicographicallyPrecedes(rest.rangeEnd) else { return true }
    rest.keysOnly = true
    rest.limit = 1
    return try await connection.range(rest).kvs.isEmpty
  }
}
