// Walking ranges.
extension KeyIndex {
  /// Calls `body` with each key of `span` that exists at main revision `revision` and the change
  /// that holds its value there, in order, until `body` answers false.
  ///
  /// `start` replaces the span's own start when a walk goes on after a pause: keys greater than it
  /// come next. The first `laterCount` changes of the next revision count too.
  @inline(__always)
  func scan(
    _ span: KeySpan,
    at revision: Int64,
    plus laterCount: UInt32 = 0,
    after start: UnsafeRawBufferPointer? = nil,
    _ body: (KeyRecord, KeyChange) -> Bool
  ) {
    if span.shape == .single {
      guard start == nil, let record = find(span.key) else { return }
      if let change = record.change(at: revision, plus: laterCount), !change.isTombstone {
        _ = body(record, change)
      }
      return
    }
    var (leaf, position, isEqual) = seek(start ?? span.key)
    if start != nil && isEqual { position += 1 }
    while true {
      // If the whole leaf lies inside the span, one comparison replaces those of all its keys.
      let count = leaf.count
      let isInside = count > 0 && !span.isPast(leaf.keys[count - 1].bytes)
      // A leaf whose keys were all deleted before the revision is skipped without a look at their records.
      if isInside, leaf.liveMask == 0, leaf.liveSince <= revision { position = count }
      while position < count {
        let record = leaf.record(position)
        if !isInside && span.isPast(record.key) { return }
        if let change = record.change(at: revision, plus: laterCount), !change.isTombstone,
          !body(record, change)
        {
          return
        }
        position += 1
      }
      guard let next = leaf.next else { return }
      leaf = next
      position = 0
    }
  }

  /// The key's change at main revision `revision`, unless it did not exist there.
  package func change(of key: UnsafeRawBufferPointer, at revision: Int64) -> KeyChange? {
    guard let change = find(key)?.change(at: revision), !change.isTombstone else { return nil }
    return change
  }

  /// Every change that the index still holds for `key`, oldest first, for tests and tools.
  package func changes(of key: UnsafeRawBufferPointer) -> [KeyChange] {
    guard let record = find(key) else { return [] }
    let history = record.history.map { Array($0.changes) } ?? []
    return history + [record.deletedPut, record.newest].compactMap { $0 }
  }

  /// Collects the keys of `span` that exist at `revision`, for tests and tools.
  package func keys(in span: KeySpan, at revision: Int64) -> [[UInt8]] {
    var result: [[UInt8]] = []
    scan(span, at: revision) { record, _ in
      result.append([UInt8](record.key))
      return true
    }
    return result
  }
}

// Walking everything, deleted keys too.
extension KeyIndex {
  /// Calls `body` with up to `countMax` records, in the order of their keys, from `start` on.
  /// Returns the key to continue from, or nil after the last one.
  func forEachRecord(
    from start: [UInt8],
    countMax: Int,
    _ body: (KeyRecord) -> Void
  ) -> [UInt8]? {
    var (leaf, position, _) = start.withUnsafeBytes { seek($0) }
    var count = 0
    while true {
      while position < leaf.count {
        let record = leaf.record(position)
        if count == countMax { return [UInt8](record.key) }
        body(record)
        count += 1
        position += 1
      }
      guard let next = leaf.next else { return nil }
      leaf = next
      position = 0
    }
  }
}
