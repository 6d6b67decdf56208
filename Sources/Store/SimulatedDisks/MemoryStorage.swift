package import MartletBase
package import MartletStorage
import Synchronization

/// The files of one simulated machine. They outlive the `MemoryStorage` objects that use them, so a simulated
/// crash keeps what was committed and nothing else.
package final class MemoryDisk: Sendable {
  /// The content of one file.
  package struct Content: Sendable {
    struct Record: Sendable {
      let revision: ChangeRevision
      let tombstone: Bool
      let bytes: SharedBytes
      /// Whether the record fails its checksum.
      var isDamaged = false
    }

    var records: [Record] = []
    var metadata: [String: [UInt8]] = [:]
    var byteCount = 0

    /// No revisions, no metadata.
    package init() {}

    package var recordCount: Int { records.count }

    /// Whether both have the same metadata and revisions, byte for byte.
    package func equals(_ other: Content) -> Bool {
      metadata == other.metadata && records.count == other.records.count
        && zip(records, other.records).allSatisfy { left, right in
          left.revision == right.revision && left.tombstone == right.tombstone
            && left.bytes.array == right.bytes.array
        }
    }

    /// Removes the record at an index, to simulate a file that was damaged in transit.
    package mutating func loseRecord(at index: Int) {
      byteCount -= records.remove(at: index).bytes.count
    }

    /// Makes every read of the record at an index fail, as a wrong checksum does.
    package mutating func damageRecord(at index: Int) { records[index].isDamaged = true }

    /// Sets a metadata value, or removes it when `value` is nil.
    package mutating func setMetadata(_ key: String, _ value: [UInt8]?) { metadata[key] = value }

    package func metadata(_ key: String) -> [UInt8]? { metadata[key] }

    /// The index of a revision's record, or of the first record after it.
    func position(of revision: ChangeRevision) -> Int {
      var low = 0
      var high = records.count
      while low < high {
        let middle = (low + high) / 2
        if records[middle].revision < revision { low = middle + 1 } else { high = middle }
      }
      return low
    }
  }

  private let files = Mutex<[String: Content]>([:])

  /// A disk without files.
  package init() {}

  /// The file at a path, for example to copy it to the disk of another machine.
  package func content(at path: String) -> Content? {
    files.withLock { $0[path] }
  }

  /// Writes, replaces or (with nil) removes the file at a path.
  package func setContent(_ content: Content?, at path: String) {
    files.withLock { $0[path] = content }
  }

  func change<Result>(_ path: String, _ body: (inout Content) -> Result) -> Result {
    files.withLock { body(&$0[path, default: Content()]) }
  }
}

/// A `RevisionStorage` on a `MemoryDisk`: for tests and the simulator.
package final class MemoryStorage: RevisionStorage {
  package let damage = DamageLatch()
  private let disk: MemoryDisk
  private let path: String
  private let fault = Mutex<StorageError?>(nil)
  private let readFault = Mutex<(error: StorageError, times: Int)?>(nil)

  private let coldOneIn: Int?
  private let tamper: Tamper?

  /// Changes what a commit writes, and returns the error that it throws after that; nil for none.
  package typealias Tamper = @Sendable (inout RevisionBatch) -> StorageError?

  /// Opens the store at a path of the disk, or creates it. With `coldOneIn`, that share of the records is never in the page cache.
  package init(
    disk: MemoryDisk = MemoryDisk(),
    path: String = "db",
    coldOneIn: Int? = nil,
    _ tamper: Tamper? = nil
  ) {
    self.coldOneIn = coldOneIn
    self.disk = disk
    self.path = path
    self.tamper = tamper
    disk.change(path) { _ in }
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
    for record in disk.content(at: path)?.records ?? [] { try record.verify(damage) }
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
            bytes: SharedBytes(copying: value.bytes)
          )
        )
      }
      content.remove(batch.deletions)
      for (key, value) in batch.metadata { content.metadata[key] = value }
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

  package func scan(
    from first: ChangeRevision,
    through last: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) {
    let reader = makeReader()
    try reader.begin()
    defer { reader.end() }
    _ = try reader.scan(from: first, through: last, visit)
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

extension MemoryDisk.Content {
  fileprivate mutating func insert(_ record: Record) {
    byteCount += record.bytes.count
    guard let last = records.last, last.revision >= record.revision else {
      records.append(record)
      return
    }
    let index = position(of: record.revision)
    if records[index].revision == record.revision {
      byteCount -= records[index].bytes.count
      records[index] = record
    } else {
      records.insert(record, at: index)
    }
  }

  fileprivate mutating func remove(_ revisions: ArraySlice<ChangeRevision>) {
    guard !revisions.isEmpty else { return }
    let doomed = Set(revisions)
    records.removeAll { doomed.contains($0.revision) }
    byteCount = records.reduce(0) { $0 + $1.bytes.count }
  }
}

extension MemoryDisk.Content.Record {
  fileprivate func verify(_ damage: DamageLatch) throws(StorageError) {
    guard isDamaged else { return }
    throw damage.note(.corrupt(path: "memory", reason: "revision \(revision) fails its checksum"))
  }
}

private final class MemoryReader: RevisionReader {
  private let damage: DamageLatch
  private let coldOneIn: Int?
  private let load: () throws(StorageError) -> MemoryDisk.Content
  private var snapshot: MemoryDisk.Content?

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
    try record.verify(damage)
    return RevisionValue(bytes: record.bytes.withUnsafeBytes { $0 }, tombstone: record.tombstone)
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
      try record.verify(damage)
      let goOn = record.bytes.withUnsafeBytes { visit(record.revision, record.tombstone, $0) }
      guard goOn else { return false }
      index += 1
    }
    return true
  }
}
