package import MartletBase
import Synchronization

/// Publishes the epoch in which a reader began, or `idle` while the reader is not in use.
final class ReaderSlot: Sendable {
  static let idle: UInt64 = 0

  let epoch = Atomic<UInt64>(ReaderSlot.idle)
}

/// Reads revisions from the memtables and the store below. One thread at a time may use it.
///
/// Between `begin` and `end`, every revision that the index named in that time is found;
/// `TieredStorage` explains why. Deletions wait meanwhile, so a caller that produces a long
/// response should end and begin again between its parts. After `end` the reader holds no
/// resources.
package final class StorageReader {
  private let storage: TieredStorage
  private let slot: ReaderSlot
  private var depth = 0
  /// The newest list of memtables pinned since `begin`.
  private var list: TieredStorage.TableList?
  /// The reader of the store below, and whether it holds a snapshot.
  private lazy var base = storage.base.makeReader()
  private var hasSnapshot = false

  init(_ storage: TieredStorage, _ slot: ReaderSlot) {
    self.storage = storage
    self.slot = slot
  }

  deinit {
    if depth > 0 { release() }
    storage.remove(slot)
  }

  /// Starts a use of the reader. Uses may be nested; an inner `begin` costs next to nothing.
  package func begin() {
    depth += 1
    guard depth == 1 else { return }
    slot.epoch.store(
      storage.epoch.load(ordering: .sequentiallyConsistent),
      ordering: .sequentiallyConsistent
    )
  }

  /// Ends the use that the matching `begin` started. The outermost one invalidates all bytes.
  package func end() {
    precondition(depth > 0, "end without begin")
    depth -= 1
    if depth == 0 { release() }
  }

  private func release() {
    list = nil
    unpinBase()
    slot.epoch.store(ReaderSlot.idle, ordering: .sequentiallyConsistent)
  }

  /// The value of a revision that the index named since `begin`; nil only for one that it did not name, or for a tombstone, which
  /// only a scan is sure to find. The bytes are valid until the next read, or `end`.
  /// Without `mayWait`, it throws `notResident` instead of waiting for the disk.
  package func value(
    of revision: ChangeRevision,
    mayWait: Bool = true
  ) throws(StorageError) -> RevisionValue? {
    precondition(depth > 0, "a read outside begin and end")
    let tables = pinned().tables
    if let found = Self.find(revision, tables) { return found }
    if mayBeBelow(revision, tables) {
      if !hasSnapshot { try pinBase() }
      if let found = try baseValue(of: revision, mayWait: mayWait) { return found }
    }
    // The revision was appended to a table that became active after the list was pinned, and may have been
    // flushed since.
    pinAgain()
    if let found = Self.find(revision, pinned().tables) { return found }
    try pinBase()
    return try baseValue(of: revision, mayWait: mayWait)
  }

  @inline(__always)
  private func baseValue(
    of revision: ChangeRevision,
    mayWait: Bool
  ) throws(StorageError) -> RevisionValue? {
    try mayWait ? base.value(of: revision) : base.residentValue(of: revision)
  }

  /// Whether reads can wait for a disk at all.
  package var usesPageCache: Bool { base.usesPageCache }

  /// Whether `value` would not wait for the disk, as far as is known. Never waits. A failure is left to that read.
  package func isResident(_ revision: ChangeRevision) -> Bool {
    precondition(depth > 0, "a read outside begin and end")
    guard mayBeBelow(revision, pinned().tables) else { return true }
    if !hasSnapshot { try? pinBase() }
    return !hasSnapshot || base.isResident(revision)
  }

  /// Brings a value into memory for a read that is about to follow. Waits for the disk. A failure is left to that read.
  package func load(_ revision: ChangeRevision) {
    precondition(depth > 0, "a read outside begin and end")
    guard mayBeBelow(revision, pinned().tables) else { return }
    if !hasSnapshot { try? pinBase() }
    if hasSnapshot { try? base.load(revision) }
  }

  /// Keeps a value of `byteCount` bytes that was just read in memory for another read, if it is a large one.
  package func keep(_ revision: ChangeRevision, byteCount: Int) {
    if byteCount > RecordCache.smallBytesMax { load(revision) }
  }

  /// Announces reads of these revisions, so that the disk serves them together. May wait for the disk. A failure is left to
  /// those reads.
  package func prefetch(_ revisions: [ChangeRevision]) {
    precondition(depth > 0, "a read outside begin and end")
    guard base.usesPageCache else { return }
    let lowest = pinned().tables.lazy.compactMap(\.first).first ?? .last
    let below = revisions.filter { $0 < lowest }
    guard !below.isEmpty else { return }
    if !hasSnapshot { try? pinBase() }
    if hasSnapshot { base.prefetch(below) }
  }

  /// Calls `body` with the value of a revision that the index named since `begin`. Returns nil when the
  /// revision is unknown.
  @inlinable
  package func withValue<Result>(
    of revision: ChangeRevision,
    _ body: (UnsafeRawBufferPointer, Bool) -> Result
  ) throws(StorageError) -> Result? {
    guard let value = try value(of: revision) else { return nil }
    return body(value.bytes, value.tombstone)
  }

  /// Visits all revisions from `first` to `last`, both included, in ascending order. These include revisions
  /// that the index no longer names but whose deletion is not committed yet.
  package func scan(
    from first: ChangeRevision,
    through last: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) {
    precondition(depth > 0, "a read outside begin and end")
    pinAgain()
    try pinBase()
    // Revisions that the tables contain are read from there, even if they have been committed meanwhile.
    let tables = pinned().tables
    let lowest = tables.lazy.compactMap(\.first).first
    var stopped = false
    let goOn = try base.scan(from: first, through: last) {
      revision,
      tombstone,
      bytes in
      if let lowest, revision >= lowest {
        stopped = true
        return false
      }
      return visit(revision, tombstone, bytes)
    }
    guard goOn || stopped else { return }
    for table in tables {
      guard try table.scan(from: first, through: last, visit) else { return }
    }
  }

  @inline(__always)
  private func pinned() -> TieredStorage.TableList {
    if let list { return list }
    let pinned = storage.shared.withLock { $0.list }
    list = pinned
    return pinned
  }

  private func pinAgain() {
    list = storage.shared.withLock { $0.list }
  }

  /// Takes a new snapshot of the store below.
  private func pinBase() throws(StorageError) {
    unpinBase()
    try base.begin()
    hasSnapshot = true
  }

  @inline(__always)
  private func unpinBase() {
    if hasSnapshot { base.end() }
    hasSnapshot = false
  }

  @inline(__always)
  private static func find(_ revision: ChangeRevision, _ tables: [Memtable]) -> RevisionValue? {
    var index = tables.count - 1
    while index >= 0 {
      let table = tables[index]
      if let first = table.first, first <= revision { return table.find(revision) }
      index -= 1
    }
    return nil
  }

  private func mayBeBelow(_ revision: ChangeRevision, _ tables: [Memtable]) -> Bool {
    for table in tables {
      if let first = table.first { return revision < first }
    }
    return true
  }
}
