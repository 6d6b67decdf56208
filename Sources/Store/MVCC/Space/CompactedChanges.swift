package import MartletBase

/// Remembers how recent the changes were that compactions have removed from one key range. It is not stored, so
/// everything before the compacted revision of an opened or installed store counts as changed.
struct CompactedChanges: Sendable {
  let key: [UInt8]
  let end: [UInt8]
  /// No change in the range that the index has forgotten is newer than this.
  fileprivate var revision: Int64

  /// Starts again for an installed store, which is compacted to `compacted`.
  mutating func forget(before compacted: Int64) {
    revision = compacted - 1
  }

  /// Considers the newest change of a key before a compaction at `compacted`.
  mutating func note(_ record: KeyRecord, before compacted: Int64) {
    guard key.withUnsafeBytes({ compareKeys(record.key, $0) >= 0 }),
      end.withUnsafeBytes({ compareKeys(record.key, $0) < 0 })
    else { return }
    revision = max(revision, record.change(at: compacted - 1)?.main ?? 0)
  }
}

// Tells a watcher of a key range whether a compaction has removed any event that concerns it.
extension Store {
  /// Selects the range for `lastTrackedChange`, in place of an earlier one. Any thread that does not hold the lock.
  package func trackCompactedChanges(key: [UInt8], end: [UInt8]) {
    lock.lockForWriting()
    defer { lock.unlock() }
    compactedChanges = CompactedChanges(key: key, end: end, revision: compacted - 1)
  }

  /// An upper bound for the revision of the last change in the tracked range before `revision`, even if it is compacted. Nil
  /// when no range is tracked. Visits every key of the range. Any thread that does not hold the lock.
  package func lastTrackedChange(before revision: Revision) -> Revision? {
    lock.lockForReading()
    let tracked = compactedChanges
    lock.unlock()
    guard var changes = tracked else { return nil }
    var next: [UInt8]? = changes.key
    while let key = next, key.lexicographicallyPrecedes(changes.end) {
      lock.lockForReading()
      next = index.forEachRecord(from: key, countMax: 1000) {
        changes.note($0, before: revision.rawValue)
      }
      // A compaction may have removed keys since the previous step.
      changes.revision = max(changes.revision, compactedChanges?.revision ?? 0)
      lock.unlock()
    }
    return Revision(changes.revision)
  }
}
