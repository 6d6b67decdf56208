import MartletBase
import MartletStorage

// The one pair of a range with the least or greatest revision or version. Every contender for a lock or an election asks for it
// several times, so the other keys must cost no more than a comparison in the index.
extension ReadContext {
  /// The state of the search between its steps.
  private struct Search {
    /// The keys of the span so far.
    var keyCount: Int = 0
    /// Those of them that the index could rank, and that the filters admit.
    var rankedCount: Int = 0
    var bestRank: Int64 = .max
  }

  /// Like `gather`, for a selection that `wantsFirstByNumber`.
  func gatherFirst(
    _ selection: PairSelection,
    _ span: KeySpan,
    at wanted: Int64
  ) throws(StoreError) -> GatheredRange {
    var range = GatheredRange()
    var search = Search()
    var hasMoreKeys: Bool = true
    while hasMoreKeys {
      hasMoreKeys = resolveCandidates(selection, span, at: wanted, &search)
      noteSteps(search.keyCount - range.total)
      range.total = search.keyCount
      try addChunk(from: 0, by: selection, to: &range)
      try sortAndCut(&range, by: selection)
    }
    range.hasMore = range.hasMore || search.rankedCount > 1
    return range
  }

  /// Visits the changes that `gatherFirst` may read. Returns false if `visit` did, or if the span is too long for a prediction.
  func forEachCandidate(
    _ selection: PairSelection,
    _ span: KeySpan,
    at wanted: Int64,
    _ visit: (ChangeRevision) -> Bool
  ) -> Bool {
    var search = Search()
    while search.keyCount < Self.predictedKeysMax {
      let hasMoreKeys: Bool = resolveCandidates(selection, span, at: wanted, &search)
      for key in UnsafeBufferPointer(start: reader.chunk, count: reader.chunkCount) {
        guard visit(ChangeRevision(main: key.main, sub: Int64(key.sub))) else { return false }
      }
      if !hasMoreKeys { return true }
    }
    return false
  }

  /// A prediction in a batch admits no readers, so it must be short.
  private static let predictedKeysMax: Int = 50_000

  /// Like `resolve`, but omits the keys that the index shows not to be the first.
  private func resolveCandidates(
    _ selection: PairSelection,
    _ span: KeySpan,
    at wanted: Int64,
    _ shared: inout Search
  ) -> Bool {
    let chunk = reader.chunk
    let start: UnsafeRawBufferPointer? = shared.keyCount > 0 ? reader.lastKey.bytes : nil
    let keyCountMax: Int = shared.keyCount + StoreReader.chunkKeysMax
    return withIndex { index in
      var search: Search = shared
      var count: Int = 0
      var bestPlace: Int?
      var last: KeyRecord?
      index.scan(span, at: wanted, plus: laterChangeCount, after: start) { record, change in
        let key: ResolvedKey = Self.resolved(record, change)
        search.keyCount += 1
        if search.keyCount == keyCountMax { last = record }
        guard selection.admits(key) else { return last == nil }
        // A key that has changed since the revision is ranked by its stored pair.
        if key.createMain != 0 {
          let rank: Int64 = selection.rank(of: key, position: 0)
          search.rankedCount += 1
          guard rank < search.bestRank || search.rankedCount == 1 else { return last == nil }
          search.bestRank = rank
          if bestPlace == count - 1 { count -= 1 }
          bestPlace = count
        }
        chunk[count] = key
        count += 1
        return last == nil
      }
      reader.chunkCount = count
      reader.visitedKeyCount += search.keyCount - shared.keyCount
      shared = search
      guard let last else { return false }
      reader.lastKey.removeAll()
      reader.lastKey.append(last.key)
      return true
    }
  }
}
