import MartletBase
import MartletProto

/// A pair of a range that is filtered or sorted, in 20 bytes. The pair itself is read again when it is sent.
struct GatheredPair {
  /// An `Int64` that needs no padding next to a `UInt32`.
  private struct Halves {
    private let high: Int32
    private let low: UInt32

    init(_ value: Int64) {
      high = Int32(truncatingIfNeeded: value >> 32)
      low = UInt32(truncatingIfNeeded: value)
    }

    var value: Int64 { Int64(high) << 32 | Int64(low) }
  }

  /// A sort needs room for half of the pairs again.
  static let bytesWhileSorted: Int = MemoryLayout<Self>.stride * 3 / 2

  private let mainHalves: Halves
  private var rankHalves: Halves
  let sub: UInt32

  init(_ key: ResolvedKey, rank: Int64) {
    mainHalves = Halves(key.main)
    rankHalves = Halves(rank)
    sub = key.sub
  }

  /// With `sub`, the change that the pair is stored under.
  var main: Int64 { mainHalves.value }

  /// Pairs are sorted by it, and equal ones stay in the order of their keys.
  var rank: Int64 {
    get { rankHalves.value }
    set { rankHalves = Halves(newValue) }
  }
}

/// The pairs that a `PairSelection` yields.
struct GatheredRange {
  /// In the requested order, up to the limit.
  var pairs: [GatheredPair] = []
  /// Whether the limit has cut pairs off.
  var hasMore: Bool = false
  /// The keys of the span, whatever the limit and the filters say.
  var total: Int = 0
  /// The length of `pairs` as fields of a response, unless `hasMore`.
  fileprivate var uncutBytes: Int = 0
  /// Nil in a change, which must not fail, and holds only one range at a time.
  fileprivate var hold: GatherBudget.Hold?
}

// Ranges that are filtered or sorted. Their memory follows the limit, not the span: whenever the pairs exceed the limit by half, they
// are sorted and cut to it.
extension ReadContext {
  func gather(
    _ selection: PairSelection,
    _ span: KeySpan,
    at wanted: Int64
  ) throws(StoreError) -> GatheredRange {
    if selection.wantsFirstByNumber { return try gatherFirst(selection, span, at: wanted) }
    var range = GatheredRange()
    if !isApply { range.hold = GatherBudget.Hold(in: store.gatherBudget) }
    let excessMax: Int = max(selection.limit / 2, StoreReader.chunkKeysMax)
    var position = 0
    var hasMoreKeys = true
    while hasMoreKeys, position < selection.candidatesMax {
      hasMoreKeys = resolve(
        span,
        at: wanted,
        limit: selection.candidatesMax - position,
        continuing: position > 0,
        keysOnly: selection.keysOnly
      )
      if position == 0 {
        range.total = hasMoreKeys ? count(span, at: wanted) : reader.chunkCount
        // An array that grows would need its memory twice.
        let expected: Int = min(range.total, selection.limit)
        range.pairs.reserveCapacity(min(range.total, expected + 2 * min(excessMax, range.total)))
      }
      try addChunk(from: position, by: selection, to: &range)
      try range.hold?.grow(to: range.pairs.count * GatheredPair.bytesWhileSorted)
      position += reader.chunkCount
      let excess: Int = range.pairs.count - selection.limit
      if excess > 0, selection.sortTarget == nil { break }
      if excess >= excessMax { try sortAndCut(&range, by: selection) }
    }
    try sortAndCut(&range, by: selection)
    return range
  }

  /// The length of the range's pairs as fields of a response.
  func fieldBytes(of range: GatheredRange, keysOnly: Bool) throws(StoreError) -> Int {
    guard range.hasMore else { return range.uncutBytes }
    var bytes = 0
    for pair in range.pairs {
      noteSteps(Store.stepsPerRead)
      let length: Int = try sentBytes(reader.pair(pair.main, pair.sub), keysOnly: keysOnly)
      bytes += Self.fieldBytes(length)
    }
    return bytes
  }

  /// Adds the pairs of the reader's chunk that the filters admit. Only those that have changed since are read.
  func addChunk(
    from position: Int,
    by selection: PairSelection,
    to range: inout GatheredRange
  ) throws(StoreError) {
    if !isApply {
      let willReadAll: Bool = selection.sortTarget == .value || range.total <= selection.limit
      reader.prefetchChunk { selection.admits($0) && (willReadAll || $0.pairBytes == 0) }
    }
    for place in 0..<reader.chunkCount {
      var key: ResolvedKey = reader.chunk[place]
      noteSteps(1)
      guard selection.admits(key) else { continue }
      var length = Int(key.pairBytes)
      if length == 0 || selection.keysOnly {
        if key.indexedPair.isEmpty { noteSteps(Store.stepsPerRead) }
        guard let pair = KeyValueBytes(try reader.pair(of: key)) else { throw .corrupt }
        key.createMain = pair.createRevision
        key.version = pair.version
        length = pair.encoded.count - (selection.keysOnly ? pair.valueField.count : 0)
        guard selection.admits(key) else { continue }
      }
      range.pairs.append(
        GatheredPair(key, rank: selection.rank(of: key, position: position + place))
      )
      range.uncutBytes += Self.fieldBytes(length)
    }
  }

  func sortAndCut(
    _ range: inout GatheredRange,
    by selection: PairSelection
  ) throws(StoreError) {
    if let target = selection.sortTarget {
      try range.pairs.withUnsafeMutableBufferPointer { pairs throws(StoreError) in
        guard target == .value else { return sortByRank(pairs) }
        try sortByValue(pairs, by: selection)
      }
    }
    guard range.pairs.count > selection.limit else { return }
    range.pairs.removeLast(range.pairs.count - selection.limit)
    range.hasMore = true
  }

  /// The sort is stable.
  func sortByRank(_ pairs: UnsafeMutableBufferPointer<GatheredPair>) {
    var pairs = pairs
    pairs.sort { left, right in
      noteSteps(1)
      return left.rank < right.rank
    }
  }
}
