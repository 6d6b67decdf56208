package import MartletBase
package import MartletStorage
import Synchronization

/// A `RevisionStorage` on a `MemoryDisk`: for tests and the simulator.
package final class MemoryStorage: RevisionStorage {
  package let damage = DamageLatch()
  package let disk: MemoryDisk
  package let path: String
  private let fault = Mutex<StorageError?>(nil)
  private let readFault = Mutex<(error: StorageError, times: Int)?>(nil)

  private let coldOneIn: Int?
  private let intactIndexEntries: Int?
  private let tamper: Tamper?

  /// Changes what a commit writes, and returns the error that it throws after that; nil for none.
  package typealias Tamper = @Sendable (inout RevisionBatch) -> StorageError?

  package var memory: MemoryPlan { .unlimited }

  /// Opens the store at a path of the disk, or creates it. With `coldOneIn`, that share of the records is never in the page cache.
  /// With `intactIndexEntries`, it has a stored index, which is damaged after that many entries, or at a damaged record.
  package init(
    disk: MemoryDisk = MemoryDisk(),
    path: String = "db",
    coldOneIn: Int? = nil,
    intactIndexEntries: Int? = nil,
    _ tamper: Tamper? = nil
  ) {
    self.coldOneIn = coldOneIn
    self.intactIndexEntries = intactIndexEntries
    self.disk = disk
    self.path = path
    self.tamper = tamper
    disk.change(path) { _ in }
    // Only a `tamper` can make it fail, as a crash would.
    try? discardUnfinishedFlush(countMax: 3)
  }

  /// While set, every commit and every install throws it and changes nothing.
  package func setCommitFault(_ error: StorageError?) {
    fault.withLock { $0 = error }
  }

  /// Makes the next `times` attempts to take a snapshot for reading throw `error`.
  package func setReadFault(_ error: StorageError, times: Int) {
    readFault.withLock { $0 = (error, times) }
  }

  /// Ends the fault of `setReadFault`, unless commits fail too.
  package func restoreReads() throws(StorageError) {
    guard readFault.withLock({ $0 != nil }) else { return }
    try throwFault()
    readFault.withLock { $0 = nil }
  }

  private func takeReadFault() throws(StorageError) {
    let error = readFault.withLock { fault -> StorageError? in
      guard let current = fault, current.times > 0 else { return nil }
      fault = (current.error, current.times - 1)
      return current.error
    }
    if let error { throw error }
  }

  /// Reads every record, and thereby sets `damage` if one is damaged.
  package func scrub() throws(StorageError) {
    guard let content = disk.content(at: path) else { return }
    let coder: RevisionCoder? = content.coder?.copy()
    for record in content.records { _ = try record.value(coder, damage) }
  }

  package func makeReader() -> any RevisionReader {
    MemoryReader(damage: damage, coldOneIn: coldOneIn) { [self] () throws(StorageError) in
      try takeReadFault()
      return disk.content(at: path) ?? MemoryDisk.Content()
    }
  }

  package func commit(_ batch: RevisionBatch) throws(StorageError) {
    try throwFault()
    var batch = batch
    let failure = tamper?(&batch)
    disk.change(path) { content in
      batch.forEachRevision { revision, value in
        content.insert(
          MemoryDisk.Content.Record(
            revision: revision,
            tombstone: value.tombstone,
            bytes: (try? content.coder?.encode(value, of: revision))
              ?? SharedBytes(copying: value.bytes)
          )
        )
      }
      content.remove(batch.deletions)
      for (key, value) in batch.metadata { content.metadata[key] = value }
      switch batch.mark {
      case .set(let first): content.unfinishedFlush = first
      case .remove: content.unfinishedFlush = nil
      case nil: break
      }
    }
    if let failure { throw failure }
  }

  private func throwFault() throws(StorageError) {
    if let error = damage.error ?? fault.withLock({ $0 }) { throw error }
  }

  package func metadata(_ key: String) throws(StorageError) -> [UInt8]? {
    disk.content(at: path)?.metadata[key]
  }

  package func forEachMetadata(
    prefix: String,
    _ visit: MetadataVisitor
  ) throws(StorageError) {
    let metadata = disk.content(at: path)?.metadata ?? [:]
    let chosen = metadata.filter { $0.key.hasPrefix(prefix) }.sorted { $0.key < $1.key }
    for (key, value) in chosen { value.withUnsafeBytes { visit(key, $0) } }
  }

  package func unfinishedFlush() -> ChangeRevision? { disk.content(at: path)?.unfinishedFlush }

  package func scan(
    from first: ChangeRevision,
    through last: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) {
    let reader = makeReader()
    try reader.begin()
    defer { reader.end() }
    let last = min(last, unfinishedFlush()?.predecessor ?? .last)
    _ = try reader.scan(from: first, through: last, visit)
  }

  package var startsFromIndex: Bool { intactIndexEntries != nil && unfinishedFlush() == nil }

  package func scanIndex(_ visit: IndexVisitor) throws(StorageError) {
    guard let content = disk.content(at: path) else { return }
    let coder: RevisionCoder? = content.coder?.copy()
    for (count, record) in content.records.enumerated() {
      guard count < intactIndexEntries ?? 0, let pair = try? record.value(coder, DamageLatch())
      else { throw .corrupt(path: path, reason: "the stored index fails its checksum") }
      try visit([IndexEntry(record.revision, isTombstone: record.tombstone, fields: pair)])
    }
  }

  package var bytesOnDisk: Int { disk.content(at: path)?.byteCount ?? 0 }

  package var bytesInUse: Int { bytesOnDisk }

  package func defragment(isCancelled: () -> Bool) throws(StorageError) {}

  package func install(
    from path: String,
    exclusively: (_ switchContent: () -> Void) -> Void
  ) throws(StorageError) {
    try throwFault()
    guard let content = disk.content(at: path) else {
      throw .notAStore(path: path, reason: "no such file")
    }
    exclusively { disk.setContent(content, at: self.path) }
    disk.setContent(nil, at: path)
  }

  /// Fails while a commit fault is set.
  package func reserve(bytes: Int) -> Bool { fault.withLock { $0 == nil } }

  package func dropResidentPages() {}
}

private final class MemoryReader: RevisionReader {
  private let damage: DamageLatch
  private let coldOneIn: Int?
  private let load: () throws(StorageError) -> MemoryDisk.Content
  private var snapshot: MemoryDisk.Content?
  /// The coder of the last snapshot, and this reader's copy of it.
  private var coders: (original: RevisionCoder, own: RevisionCoder)?

  init(
    damage: DamageLatch,
    coldOneIn: Int?,
    _ load: @escaping () throws(StorageError) -> MemoryDisk.Content
  ) {
    self.coldOneIn = coldOneIn
    self.damage = damage
    self.load = load
  }

  func begin() throws(StorageError) {
    precondition(snapshot == nil, "begin twice")
    snapshot = try load()
    if snapshot?.coder !== coders?.original { coders = snapshot?.coder.map { ($0, $0.copy()) } }
  }

  func end() {
    snapshot = nil
  }

  func value(of revision: ChangeRevision) throws(StorageError) -> RevisionValue? {
    guard let snapshot else { preconditionFailure("a read outside begin and end") }
    let index = snapshot.position(of: revision)
    guard index < snapshot.records.count, snapshot.records[index].revision == revision else {
      return nil
    }
    // The block is kept alive by the snapshot, so its bytes stay where they are until `end`.
    let record = snapshot.records[index]
    return RevisionValue(bytes: try record.value(coders?.own, damage), tombstone: record.tombstone)
  }

  func residentValue(of revision: ChangeRevision) throws(StorageError) -> RevisionValue? {
    guard isResident(revision) else { throw .notResident }
    return try value(of: revision)
  }

  func isResident(_ revision: ChangeRevision) -> Bool {
    coldOneIn.map { !revision.main.isMultiple(of: Int64($0)) } ?? true
  }

  var usesPageCache: Bool { coldOneIn != nil }

  func prefetch(_ revisions: [ChangeRevision]) {}

  func revision(from first: ChangeRevision) throws(StorageError) -> ChangeRevision? {
    guard let snapshot else { preconditionFailure("a read outside begin and end") }
    return snapshot.records[snapshot.position(of: first)...].first?.revision
  }

  func scan(
    from first: ChangeRevision,
    through last: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) -> Bool {
    guard let snapshot else { preconditionFailure("a read outside begin and end") }
    var index = snapshot.position(of: first)
    while index < snapshot.records.count, snapshot.records[index].revision <= last {
      let record = snapshot.records[index]
      guard visit(record.revision, record.tombstone, try record.value(coders?.own, damage)) else {
        return false
      }
      index += 1
    }
    return true
  }
}
