import MartletBase
import MartletProto
import Synchronization

/// A range whose revision is held until it has been read piece by piece: which keys are asked for,
/// at which revision, and how far the reading is.
///
/// Holds compaction up from its creation to `close`. One thread at a time.
final class PinnedRange {
  private let pinned: PinnedRevision
  private let key: [UInt8]
  private let rangeEnd: [UInt8]
  let limit: Int
  let keysOnly: Bool
  let countOnly: Bool
  /// Nil if the pairs come in the order of their keys, without a filter.
  private let selection: PairSelection?
  /// The field of the response that the pairs are.
  private let field: Int
  /// Pairs taken since the beginning.
  private(set) var taken = 0
  private var lastKey: [UInt8] = []
  private var knownCount: Int?
  /// The totals measured so far.
  private var measuredBytes = 0
  private var measuredCount = 0
  /// The changes to be read in their order, of a range that is filtered or sorted; those before
  /// `taken` were.
  private var picked: GatheredRange?
  private var pairPieces = PairPieces()
  /// The average length of a pair, as last seen.
  private var pairBytes = 1

  private static let chunkKeysMax = 256

  /// The store's revision when the range began: what the header names.
  var revision: Int64 { pinned.current }
  private var wanted: Int64 { pinned.wanted }
  var isRevoked: Bool { pinned.isRevoked }
  var isInterrupted: Bool { pinned.isInterrupted }

  /// A range at the revision of now, which it pins. Throws `.compacted` or `.futureRevision`.
  convenience init(_ request: Etcdserverpb.RangeRequest.View, store: Store) throws(StoreError) {
    store.lock.lockForReading()
    let generation = store.generation
    let current = store.current
    let compacted = store.compacted
    let wanted = request.revision <= 0 ? current : request.revision
    guard wanted <= current && wanted >= compacted && !store.rangeCompactions.forbid(request) else {
      store.lock.unlock()
      throw wanted > current ? .futureRevision : .compacted
    }
    let pin = RevisionPin(wanted, in: store.pins)
    let span = KeySpan(key: request.key, rangeEnd: request.rangeEnd)
    let knownCount = wanted >= store.index.root.liveSince ? store.index.liveCount(in: span) : nil
    store.lock.unlock()
    self.init(
      request,
      PinnedRevision(wanted, current: current, of: store, generation: generation, pin: pin)
    )
    self.knownCount = knownCount
  }

  /// A range at a revision that is pinned already.
  init(_ request: Etcdserverpb.RangeRequest.View, _ pinned: PinnedRevision) {
    self.pinned = pinned
    key = [UInt8](request.key)
    rangeEnd = [UInt8](request.rangeEnd)
    limit = request.limit > 0 ? Int(request.limit) : .max
    keysOnly = request.keysOnly
    countOnly = request.countOnly
    selection = PairSelection(request)
    field = 2
    pinned.narrow(to: key, rangeEnd)
  }

  /// All pairs of a range, as the field `field` of a response.
  init(
    key: UnsafeRawBufferPointer,
    rangeEnd: UnsafeRawBufferPointer,
    field: Int,
    _ pinned: PinnedRevision
  ) {
    self.pinned = pinned
    self.key = [UInt8](key)
    self.rangeEnd = [UInt8](rangeEnd)
    self.field = field
    limit = .max
    keysOnly = false
    countOnly = false
    selection = nil
    pinned.narrow(to: self.key, self.rangeEnd)
  }

  /// Releases the revision. Nothing can be read afterwards.
  func close() {
    pinned.close()
    forgetOrder()
  }

  /// Frees the order of a range that is filtered or sorted; `appendPairs` finds it again. A txn can have too many ranges to keep all.
  func forgetOrder() {
    picked = nil
  }

  /// See `PinnedRevision.withContext`.
  func withContext<Result>(
    _ reader: StoreReader,
    _ body: (ReadContext) throws(StoreError) -> Result
  ) throws(StoreError) -> Result {
    try pinned.withContext(reader, body)
  }

  /// Calls `visit` with the pairs that follow, in order, until it returns false or the limit is
  /// reached. The pair that it refused comes first the next time. Returns whether pairs are left
  /// beyond the limit, or nil when `visit` stopped the walk. It is expected to take about `bytesWanted`.
  func forEachPair(
    _ context: ReadContext,
    bytesWanted: Int,
    _ visit: (UnsafeRawBufferPointer) throws(StoreError) -> Bool
  ) throws(StoreError) -> Bool? {
    var hasMore = true
    var visited = (count: 0, bytes: 0)
    while hasMore && taken < limit {
      // A pair that is fetched but not taken is fetched again for the next piece.
      let count = min(max(0, bytesWanted - visited.bytes) / pairBytes, Self.chunkKeysMax - 2) + 2
      hasMore = resolve(context, limit: min(count, limit - taken), continuing: taken > 0)
      context.reader.prefetchChunk()
      for position in 0..<context.reader.chunkCount {
        let key = context.reader.chunk[position]
        let pair = try context.reader.pair(of: key)
        visited = (visited.count + 1, visited.bytes + (keysOnly ? 0 : pair.count))
        guard try visit(pair) else {
          pairBytes = max(1, visited.bytes / visited.count)
          if key.indexedPair.isEmpty { context.reader.keep(pair, key.main, key.sub) }
          return nil
        }
        note(pair)
        taken += 1
      }
    }
    return hasMore
  }

  /// The properties of a range response that are known before its first pair is read.
  struct Extent {
    /// The length of the pairs as fields of the response.
    var bytes: Int
    /// Keys of the range, whatever the limit and filters say.
    var total: Int
    /// Whether the limit cuts pairs off.
    var hasMore: Bool

    /// Appends the fields of a RangeResponse that follow the pairs.
    func appendCount(into reply: inout ByteWriter) {
      if hasMore { reply.append(field: 3, varint: UInt64(1)) }
      reply.append(field: 4, varint: Int64(total))
    }
  }

  /// Finds out how long the range's pairs are. The index
  /// knows the lengths of the newest pairs; only others are looked up. A range in the order of its keys
  /// is measured in steps of about `keysMax` keys: nil means that there are more.
  func measure(_ context: ReadContext, keysMax: Int = .max) throws(StoreError) -> Extent? {
    precondition(taken == 0)
    if let selection {
      let range: GatheredRange = try gather(selection, context)
      picked = range
      let bytes: Int = try context.fieldBytes(of: range, keysOnly: keysOnly)
      return Extent(bytes: bytes, total: range.total, hasMore: range.hasMore)
    }
    guard let hasMore = try measureInOrder(context, keysMax: keysMax) else { return nil }
    let bytes = measuredBytes
    let count = measuredCount
    if count > 0 { pairBytes = bytes / count }
    return Extent(bytes: bytes, total: hasMore ? total(context) : count, hasMore: hasMore)
  }

  private func gather(
    _ selection: PairSelection,
    _ context: ReadContext
  ) throws(StoreError) -> GatheredRange {
    try withSpan { span in
      Result { () throws(StoreError) in try context.gather(selection, span, at: wanted) }
    }.get()
  }

  /// Returns whether pairs are left beyond the limit, or nil when there are more to be measured.
  private func measureInOrder(
    _ context: ReadContext,
    keysMax: Int
  ) throws(StoreError) -> Bool? {
    let countMax = keysMax < .max - measuredCount ? measuredCount + keysMax : .max
    var hasMore = true
    while hasMore && measuredCount < limit {
      guard measuredCount < countMax else { return nil }
      hasMore = resolve(context, limit: limit - measuredCount, continuing: measuredCount > 0)
      if !context.isApply { context.reader.prefetchChunk { $0.pairBytes == 0 || keysOnly } }
      for position in 0..<context.reader.chunkCount {
        let key = context.reader.chunk[position]
        let isRead: Bool = key.pairBytes == 0 || keysOnly
        context.noteSteps(isRead && key.indexedPair.isEmpty ? Store.stepsPerRead : 1)
        let length =
          isRead
          ? try context.sentBytes(context.reader.pair(of: key), keysOnly: keysOnly)
          : Int(key.pairBytes)
        measuredBytes += ReadContext.fieldBytes(length)
      }
      measuredCount += context.reader.chunkCount
      lastKey = [UInt8](context.reader.lastKey.bytes)
    }
    return hasMore
  }

  /// Appends pairs as fields of a response until `reply` has `end` bytes, which may be within a pair.
  /// Returns whether the last one is written. After `measure`.
  func appendPairs(
    _ context: ReadContext,
    until end: Int,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    guard let selection else {
      let rest = try forEachPair(context, bytesWanted: end - reply.count) {
        pair throws(StoreError) in
        try append(pair, context, until: end, into: &reply)
      }
      return rest != nil
    }
    if self.picked == nil { self.picked = try gather(selection, context) }
    let picked: [GatheredPair] = self.picked?.pairs ?? []
    while taken < picked.count {
      let main = picked[taken].main
      let sub = picked[taken].sub
      let pair = try context.reader.pair(main, sub)
      guard try append(pair, context, until: end, into: &reply) else {
        context.reader.keep(pair, main, sub)
        return false
      }
      taken += 1
    }
    return true
  }

  /// Appends the rest of a pair; false when it does not fit completely.
  private func append(
    _ pair: UnsafeRawBufferPointer,
    _ context: ReadContext,
    until end: Int,
    into reply: inout ByteWriter
  ) throws(StoreError) -> Bool {
    guard reply.count < end else { return false }
    guard !keysOnly else {
      try context.append(pair, keysOnly: true, into: &reply)
      return true
    }
    if pairPieces.isAtBeginning { reply.append(field: field, lengthOfContent: pair.count) }
    return pairPieces.append(pair, until: end, into: &reply)
  }

  /// All keys of the range, whatever the limit.
  func total(_ context: ReadContext) -> Int {
    if let knownCount { return knownCount }
    let count = withSpan { context.count($0, at: wanted) }
    knownCount = count
    return count
  }

  private func note(_ pair: UnsafeRawBufferPointer) {
    guard let key = KeyValueBytes.key(of: pair) else { return }
    lastKey.removeAll(keepingCapacity: true)
    lastKey.append(contentsOf: key)
  }

  /// Resolves the keys after `lastKey`, or the first ones.
  private func resolve(_ context: ReadContext, limit: Int, continuing: Bool) -> Bool {
    context.reader.lastKey.removeAll()
    lastKey.withUnsafeBytes { context.reader.lastKey.append($0) }
    return withSpan {
      context.resolve($0, at: wanted, limit: limit, continuing: continuing, keysOnly: keysOnly)
    }
  }

  private func withSpan<Value>(_ body: (KeySpan) -> Value) -> Value {
    key.withUnsafeBytes { key in
      rangeEnd.withUnsafeBytes { end in body(KeySpan(key: key, rangeEnd: end)) }
    }
  }
}

extension ReadContext {
  /// The length of a pair as a field of a response.
  static func fieldBytes(_ length: Int) -> Int {
    1 + ByteWriter.varintLength(UInt64(length)) + length
  }

  /// How many bytes of a pair are sent.
  func sentBytes(_ pair: UnsafeRawBufferPointer, keysOnly: Bool) throws(StoreError) -> Int {
    guard keysOnly else { return pair.count }
    guard let parts = KeyValueBytes(pair) else { throw .corrupt }
    return pair.count - parts.valueField.count
  }
}
