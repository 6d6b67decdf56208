package import MartletBase

/// The position at which a compaction of the index resumes.
package struct CompactionCursor: Sendable {
  fileprivate var key: [UInt8]
  /// Whether the key itself is not done yet.
  fileprivate var isInclusive: Bool
}

extension CompactionCursor {
  init(at key: [UInt8]) {
    self.init(key: key, isInclusive: true)
  }
}

// Incremental removal of old changes from the index.
extension KeyIndex {
  /// Compacts at main revision `revision`, starting at `cursor` (at the first key when that is
  /// nil), until it has looked at and dropped about `workMax` keys and changes together. Adds the
  /// dropped changes to `dropped`. Returns the cursor of the next step, or nil after the last key.
  /// It visits only keys that have history, and none from `end` on.
  package func compactStep(
    at revision: Int64,
    from cursor: CompactionCursor?,
    before end: [UInt8]? = nil,
    workMax: Int,
    into dropped: inout [ChangeRevision]
  ) -> CompactionCursor? {
    var none: CompactedChanges?
    return compactStep(
      at: revision,
      from: cursor,
      before: end,
      workMax: workMax,
      into: &dropped,
      noting: &none
    )
  }

  /// Performs one step of a compaction at `revision`, and shows each key to `changes` before it is compacted.
  func compactStep(
    at revision: Int64,
    from cursor: CompactionCursor?,
    before end: [UInt8]?,
    workMax: Int,
    into dropped: inout [ChangeRevision],
    noting changes: inout CompactedChanges?
  ) -> CompactionCursor? {
    var emptied: [KeyPointer] = []
    var work = 0
    var next: CompactionCursor?
    _ = forEachKeyWithHistory(under: root, from: cursor) { record in
      if let end, end.withUnsafeBytes({ compareKeys(record.key, $0) >= 0 }) { return false }
      changes?.note(record, before: revision)
      let before = dropped.count
      historyBytes -= record.historyBytes
      let outcome = record.compact(at: revision, countMax: workMax, into: &dropped)
      historyBytes += record.historyBytes
      work += 1 + dropped.count - before
      if outcome == .emptied { emptied.append(record.pointer) }
      guard outcome == .unfinished || work >= workMax else { return true }
      next = CompactionCursor(key: [UInt8](record.key), isInclusive: outcome == .unfinished)
      return false
    }
    for key in emptied { remove(key.bytes) }
    publishMemory()
    return next
  }

  /// Visits the marked keys in order until `visit` returns false, and clears the marks of those that have lost their history.
  /// Returns whether `visit` never returned false.
  private func forEachKeyWithHistory(
    under node: IndexNode,
    from cursor: CompactionCursor?,
    _ visit: (KeyRecord) -> Bool
  ) -> Bool {
    guard node.historyMask != 0 else { return true }
    let (position, isEqual) = cursor?.key.withUnsafeBytes { node.lowerBound($0) } ?? (0, false)
    guard node.isLeaf else {
      let first = isEqual ? position + 1 : position
      for child in first...node.count {
        guard
          forEachKeyWithHistory(
            under: node.children[child],
            from: child == first ? cursor : nil,
            visit
          )
        else { return false }
      }
      if (0...node.count).allSatisfy({ node.children[$0].historyMask == 0 }) {
        node.historyMask = 0
      }
      return true
    }
    let first = isEqual && cursor?.isInclusive == false ? position + 1 : position
    var rest = node.historyMask & ~Self.maskBelow(first)
    while rest != 0 {
      let record = node.record(rest.trailingZeroBitCount)
      let continues = visit(record)
      if !record.hasHistory { node.historyMask &= ~(1 << UInt64(rest.trailingZeroBitCount)) }
      guard continues else { return false }
      rest &= rest - 1
    }
    return true
  }
}
