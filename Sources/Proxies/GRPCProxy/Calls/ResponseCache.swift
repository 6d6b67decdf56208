import MartletBase
import MartletProto

/// A cache of responses to serializable reads. A response is kept until a write of its keys goes
/// through the proxy, or `CacheGuard` discards it. As with etcd's proxy, other writes are not
/// noticed. Responses to linearizable reads are also kept for later serializable ones. Confined to
/// the event loop.
struct ResponseCache {
  /// The request, marked as serializable, and its caller. A response is only reused for the same
  /// caller.
  struct Key: Hashable {
    let request: Etcdserverpb.RangeRequest
    let identity: CallIdentity

    /// The bytes that the client has chosen.
    fileprivate var byteCount: Int {
      request.key.count + request.rangeEnd.count + identity.byteCount
    }
  }

  private struct Entry {
    let answer: SharedBytes
    /// Grows with each use of the cache, so that the lowest value belongs to the entry that was not
    /// used for the longest time.
    var turn: UInt64
  }

  private let entriesMax: Int
  private var bytesMax: Int
  private var entries: [Key: Entry] = [:]
  /// The keys of the entries for single keys, by the key that they read, and those of the entries for
  /// ranges.
  private var singles: [[UInt8]: Set<Key>] = [:]
  private var ranges: Set<Key> = []
  private var bytes = 0
  private var turn: UInt64 = 0
  /// Changes with each write, compaction and `removeAll`. A response is not kept when this has changed since its
  /// request was forwarded.
  private(set) var epoch: UInt64 = 0
  private(set) var hits: UInt64 = 0
  private(set) var misses: UInt64 = 0

  init(entriesMax: Int, bytesMax: Int) {
    self.entriesMax = entriesMax
    self.bytesMax = bytesMax
  }

  var count: Int { entries.count }

  mutating func resize(bytesMax: Int) {
    self.bytesMax = bytesMax
    while bytes > bytesMax { evict() }
  }

  mutating func answer(to key: Key) -> SharedBytes? {
    guard let answer = entries[key]?.answer else {
      misses += 1
      return nil
    }
    hits += 1
    turn += 1
    entries[key]?.turn = turn
    return answer
  }

  mutating func add(_ answer: SharedBytes, to key: Key) {
    let cost: Int = key.byteCount + answer.count
    guard cost <= bytesMax / 16 else { return }
    remove(key)
    while entries.count >= entriesMax || bytes + cost > bytesMax { evict() }
    turn += 1
    entries[key] = Entry(answer: answer, turn: turn)
    bytes += cost
    if key.request.rangeEnd.isEmpty {
      singles[key.request.key, default: []].insert(key)
    } else {
      ranges.insert(key)
    }
  }

  mutating func apply(_ effect: CacheEffect) {
    switch effect {
    case .none, .read: return
    case .write(let spans):
      epoch &+= 1
      for span in spans { invalidate(span) }
    case .compaction(let revision):
      epoch &+= 1
      let old = entries.keys.filter { $0.request.revision > 0 && $0.request.revision < revision }
      for key in old { remove(key) }
    }
  }

  mutating func removeAll() {
    epoch &+= 1
    entries = [:]
    singles = [:]
    ranges = []
    bytes = 0
  }

  private mutating func invalidate(_ span: KeyInterval) {
    if span.end.isEmpty {
      for key in singles[span.key] ?? [] { remove(key) }
    } else {
      for key in singles.keys where span.contains(key) {
        for entry in singles[key] ?? [] { remove(entry) }
      }
    }
    for key in ranges where KeyInterval(key.request.key, key.request.rangeEnd).overlaps(span) {
      remove(key)
    }
  }

  private mutating func remove(_ key: Key) {
    guard let entry = entries.removeValue(forKey: key) else { return }
    bytes -= key.byteCount + entry.answer.count
    ranges.remove(key)
    singles[key.request.key]?.remove(key)
    if singles[key.request.key]?.isEmpty == true { singles[key.request.key] = nil }
  }

  /// Removes the eighth of the entries that was not used for the longest time. Removing many at once
  /// avoids a search at each addition.
  private mutating func evict() {
    let turns = entries.values.map(\.turn).sorted()
    guard !turns.isEmpty else { return }
    let last = turns[turns.count / 8]
    for key in entries.filter({ $0.value.turn <= last }).keys { remove(key) }
  }
}

/// A key, or a range of keys with the same meaning as in requests: the end `[0]` means that the range
/// has no end.
struct KeyInterval: Hashable {
  let key: [UInt8]
  let end: [UInt8]

  init(_ key: [UInt8], _ end: [UInt8] = []) {
    self.key = key
    self.end = end
  }

  func contains(_ other: [UInt8]) -> Bool {
    if end.isEmpty { return key == other }
    return !other.lexicographicallyPrecedes(key) && reaches(beyond: other)
  }

  func overlaps(_ other: KeyInterval) -> Bool {
    if end.isEmpty { return other.contains(key) }
    if other.end.isEmpty { return contains(other.key) }
    return reaches(beyond: other.key) && other.reaches(beyond: key)
  }

  private func reaches(beyond other: [UInt8]) -> Bool {
    end == [0] || other.lexicographicallyPrecedes(end)
  }
}

/// How a request affects the cache.
enum CacheEffect {
  case none
  /// A read whose response may be kept under this key. When `isServed` is true, it may also be
  /// answered from the cache.
  case read(ResponseCache.Key, isServed: Bool)
  case write([KeyInterval])
  case compaction(Int64)

  /// Decodes a client's request. Throws when that fails.
  init(
    _ kind: ProxiedMethod.Kind,
    _ message: UnsafeRawBufferPointer,
    _ identity: CallIdentity
  ) throws(DecodeError) {
    switch kind {
    case .range:
      var request = try Etcdserverpb.RangeRequest(decoding: message)
      let isServed = request.serializable
      request.serializable = true
      self = .read(ResponseCache.Key(request: request, identity: identity), isServed: isServed)
    case .put:
      self = .write([KeyInterval(try Etcdserverpb.PutRequest(decoding: message).key)])
    case .deleteRange:
      let request = try Etcdserverpb.DeleteRangeRequest(decoding: message)
      self = .write([KeyInterval(request.key, request.rangeEnd)])
    case .txn:
      let spans = Self.written(by: try Etcdserverpb.TxnRequest(decoding: message))
      self = spans.isEmpty ? .none : .write(spans)
    case .compact:
      self = .compaction(try Etcdserverpb.CompactionRequest(decoding: message).revision)
    default: self = .none
    }
  }

  var isWrite: Bool {
    switch self {
    case .write, .compaction: true
    case .none, .read: false
    }
  }

  /// The keys that either branch of a transaction may write.
  private static func written(by transaction: Etcdserverpb.TxnRequest) -> [KeyInterval] {
    (transaction.success + transaction.failure).flatMap { operation -> [KeyInterval] in
      switch operation.request {
      case .requestPut(let request)?: [KeyInterval(request.key)]
      case .requestDeleteRange(let request)?: [KeyInterval(request.key, request.rangeEnd)]
      case .requestTxn(let request)?: written(by: request)
      case .requestRange?, nil: []
      }
    }
  }
}
