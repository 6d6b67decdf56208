import FoundationEssentials
import MartletBase
import MartletClient
import MartletJSON
import MartletKeyTools
import MartletProto

/// Calls that read all keys of a prefix and tell what they find as they go. Nothing of it is kept in memory.
struct KeyScan {
  private let connection: Connection
  private let lines: JSONLines
  private let clock = ContinuousClock()

  /// The interval between a scan's progress reports to the page.
  private static let progressInterval = Duration.milliseconds(150)

  init(_ connection: Connection, _ lines: JSONLines) {
    self.connection = connection
    self.lines = lines
  }

  // MARK: Sizes

  /// Tells how many bytes of keys and values each entry of a level has, in their order.
  func sizes(below prefix: [UInt8], from start: [UInt8]?) async throws {
    var request = Etcdserverpb.RangeRequest.prefix(prefix)
    if let start, !start.isEmpty { request.key = start }
    var usage = KeyUsage(prefix: prefix, depth: 1, limit: .max)
    func report(isDone: Bool) async throws {
      let finished = usage.takeEntries().map { Self.size($0, prefix, isWhole: true) }
      let partial = usage.current.map { [Self.size($0, prefix, isWhole: false)] } ?? []
      try await lines.send(
        .object([("sizes", .array(finished + partial)), ("isDone", .bool(isDone))])
      )
    }
    var reportTime = clock.now + Self.progressInterval
    for try await page in KeyPages<KeyFigures>(connection, request) {
      // Without their history.
      usage.add(page, oldest: .max, [:])
      guard clock.now >= reportTime else { continue }
      reportTime = clock.now + Self.progressInterval
      try await report(isDone: false)
    }
    usage.endEntry()
    try await report(isDone: true)
  }

  private static func size(
    _ entry: KeyUsage.Entry,
    _ prefix: [UInt8],
    isWhole: Bool
  ) -> JSONValue {
    .object([
      ("name", .bytes(Array(entry.name.dropFirst(prefix.count)))),
      ("bytes", .integer(entry.sum.bytes)), ("isWhole", .bool(isWhole)),
    ])
  }

  /// How many keys of a folder an estimate is based on.
  private static let sampleKeys: Int64 = 16

  /// The mean size of the first keys of each folder and their values. That of a key is its own.
  static func meanBytes(
    of names: [[UInt8]],
    below prefix: [UInt8],
    _ connection: Connection
  ) async throws -> [Int] {
    try await Concurrency.map(names, atOnce: 8) { name in
      let isFolder = name.last == UInt8(ascii: "/")
      var request =
        isFolder ? .prefix(prefix + name) : Etcdserverpb.RangeRequest(key: prefix + name)
      request.limit = sampleKeys
      var reader: RangeReader<KeyFigures> = connection.reader(request)
      let sample: KeyFigures = try await reader.next() ?? KeyFigures()
      return sample.contentBytes / max(1, sample.keyCount)
    }
  }

  // MARK: Search

  /// The most keys that a search finds.
  private static let matchesMax = 500

  /// Tells which keys contain the text, in the key or in the value as the request has it.
  func search(_ request: SearchRequest, _ decoder: ValueDecoder) async throws {
    guard !request.text.isEmpty else {
      throw ConsoleFailure(400, "The search text is empty.")
    }
    let pattern = TextPattern([UInt8](request.text), ignoresCase: !request.isExact)
    var count = 0
    var total = 0
    var matchCount = 0
    var found: [JSONValue] = []
    var reportTime = clock.now + Self.progressInterval
    func report(isDone: Bool) async throws {
      try await lines.send(
        .object([
          ("matches", .array(found)), ("read", .integer(count)), ("total", .integer(total)),
          ("isDone", .bool(isDone)), ("isCut", .bool(matchCount >= Self.matchesMax)),
        ])
      )
      found = []
    }
    var keys = Etcdserverpb.RangeRequest.prefix([UInt8](request.prefix))
    keys.keysOnly = !request.searchesValues
    for try await page in KeyPages<Etcdserverpb.RangeResponse>(connection, keys) {
      total = max(total, Int(page.count))
      for pair in page.kvs where matchCount < Self.matchesMax {
        let isInKey = request.searchesKeys && pattern.matches(pair.key)
        let hit = request.searchesValues ? Self.find(pattern, in: pair.value, decoder) : nil
        guard isInKey || hit != nil else { continue }
        found.append(Self.match(pair.key, hit?.text ?? pair.value, hit?.place))
        matchCount += 1
      }
      count += page.kvs.count
      if matchCount >= Self.matchesMax { break }
      guard clock.now >= reportTime else { continue }
      reportTime = clock.now + Self.progressInterval
      try await report(isDone: false)
    }
    try await report(isDone: true)
  }

  /// The first match, in a line of the decoded text or else in the stored bytes.
  private static func find(
    _ pattern: TextPattern,
    in value: [UInt8],
    _ decoder: ValueDecoder
  ) -> (text: [UInt8], place: Int)? {
    let line = decoder.decode(value).flatMap { pattern.lines(in: $0.text).first }
    let text = line.map { Array($0) } ?? value
    return pattern.firstMatch(in: text).map { (text, $0) }
  }

  /// How many bytes of a value are shown before and after a match.
  private static let contextBytes = 40

  private static func match(_ key: [UInt8], _ text: [UInt8], _ place: Int?) -> JSONValue {
    let indentation = text.prefix(place ?? 0).prefix { $0 == UInt8(ascii: " ") }.count
    let start = max(indentation, (place ?? 0) - contextBytes)
    let context = text.dropFirst(start).prefix(contextBytes * 4)
    return .object([
      ("key", .bytes(key)), ("context", .bytes(Array(context))),
      ("isInValue", .bool(place != nil)), ("isCutBefore", .bool(start > indentation)),
    ])
  }
}

/// The pattern and the scope of a search.
struct SearchRequest: Decodable, Sendable {
  var prefix: Data
  var text: Data
  var searchesKeys: Bool
  var searchesValues: Bool
  /// Whether the case of ASCII letters matters.
  var isExact: Bool
}
