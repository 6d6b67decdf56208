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
  /// Keys from `end` on are left alone.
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
    var (leaf, position) = place(of: cursor)
    walk: while true {
      while position < leaf.count {
        let record = leaf.record(position)
        if let end, end.withUnsafeBytes({ compareKeys(record.key, $0) >= 0 }) { break walk }
        changes?.note(record, before: revision)
        let before = dropped.count
        let outcome = record.compact(at: revision, countMax: workMax, into: &dropped)
        work += 1 + dropped.count - before
        if outcome == .emptied { emptied.append(record.pointer) }
        if outcome == .unfinished || work >= workMax {
          next = CompactionCursor(
            key: [UInt8](record.key),
            isInclusive: outcome == .unfinished
          )
          break walk
        }
        position += 1
      }
      guard let right = leaf.next else { break }
      leaf = right
      position = 0
    }
    for key in emptied { remove(key.bytes) }
    return next
  }

  private func place(of cursor: CompactionCursor?) -> (leaf: IndexNode, position: Int) {
    guard let cursor else {
      var leaf = root
      while !leaf.isLeaf { leaf = leaf.children[0] }
      return (leaf, 0)
    }
    let place = cursor.key.withUnsafeBytes { seek($0) }
    return (
      place.leaf, place.isEqual && !cursor.isInclusive ? place.position + 1 : place.position
    )
  }
}
