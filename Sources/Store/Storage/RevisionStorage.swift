package import MartletBase

/// One stored change: the encoded KeyValue, and whether it is a deletion's tombstone.
@frozen
package struct RevisionValue {
  /// The bytes, valid until the next read of the reader that returned them, or its end.
  package let bytes: UnsafeRawBufferPointer
  package let tombstone: Bool

  @inlinable
  package init(bytes: UnsafeRawBufferPointer, tombstone: Bool) {
    self.bytes = bytes
    self.tombstone = tombstone
  }
}

/// Receives records in ascending order; the bytes are valid during the call. Returns false to stop.
package typealias RevisionVisitor = (
  _ revision: ChangeRevision, _ tombstone: Bool, _ bytes: UnsafeRawBufferPointer
) -> Bool

/// Receives a metadata key and its value; the bytes are valid during the call.
package typealias MetadataVisitor = (_ key: String, _ value: UnsafeRawBufferPointer) -> Void

/// Metadata of one durable transaction: a key's new value, or nil to remove the key. When a key is
/// named twice, the later one counts.
package typealias MetadataChanges = [(key: String, value: [UInt8]?)]

/// The durable store below the memtables: revisions and metadata that survive a crash.
///
/// `LMDBStorage` is for production, and `MemoryStorage`, in SimulatedDisks, for tests and the simulator. Every method may be called
/// from any thread.
package protocol RevisionStorage: AnyObject, Sendable {
  /// The first damage that any read, commit or scrub has found.
  var damage: DamageLatch { get }

  /// Sizes the buffers of this storage, and of the store above it.
  var memory: MemoryPlan { get }

  /// Makes a reader, which one thread at a time may use.
  func makeReader() -> any RevisionReader

  /// Makes the whole batch durable, or nothing of it when it throws.
  ///
  /// A revision that is stored already is overwritten, so repeating a batch changes nothing.
  func commit(_ batch: RevisionBatch) throws(StorageError)

  /// Makes the file readable again if a failed commit has left it unreadable. The next commit would do that too.
  func restoreReads() throws(StorageError)

  /// The committed bytes of a metadata key, or nil when it was never written.
  func metadata(_ key: String) throws(StorageError) -> [UInt8]?

  /// Visits the committed metadata keys that begin with `prefix`, in ascending order of their bytes.
  func forEachMetadata(prefix: String, _ visit: MetadataVisitor) throws(StorageError)

  /// The first revision of a flush of which only some pieces are committed; nil if there is none. See `FlushMark`.
  func unfinishedFlush() throws(StorageError) -> ChangeRevision?

  /// Visits the committed revisions from `first` to `last`, both included, in ascending order. It omits an unfinished flush.
  func scan(
    from first: ChangeRevision,
    through last: ChangeRevision,
    _ visit: RevisionVisitor
  )
    throws(StorageError)

  /// Whether a start should call `scanIndex` instead of `scanAll`.
  var startsFromIndex: Bool { get }

  /// Visits an entry for every committed revision, in ascending order, without reading the revisions. If it throws, the entries
  /// must be discarded. It never sets `damage`, because `scanAll` may still succeed.
  func scanIndex(_ visit: IndexVisitor) throws(StorageError)

  /// The part of `bytesInUse` that the stored index takes.
  var indexBytes: Int { get }

  /// Size of the file in bytes, as of the last commit.
  var bytesOnDisk: Int { get }

  /// The disk space allocated to the file, in bytes, as of the last commit. Holes are not counted.
  var bytesAllocated: Int { get }

  /// The size of the pages that hold data, in bytes, as of the last commit.
  var bytesOccupied: Int { get }

  /// About the size that a defragmentation would leave, as of the last commit. Hidden records and the gaps in pages do not count.
  var bytesInUse: Int { get }

  /// The space that the committed revisions take, divided by what `RecordSpace` estimates for them without compression.
  var compressionRatio: Double { get }

  /// Rewrites the file without its unused space while readers and commits continue. Throws `cancelled`, with
  /// nothing changed, when `isCancelled` returns true before the new file is complete.
  func defragment(isCancelled: () -> Bool) throws(StorageError)

  /// Returns the disk space of free pages to the file system in small steps, while commits continue
  /// and the file keeps its length. Throws when the file system cannot do it.
  func releaseFreePages(isCancelled: () -> Bool) throws(StorageError)

  /// Preallocates disk space, so that commits can add `bytes` even when other files have filled the
  /// disk. Returns false when there is not enough space.
  func reserve(bytes: Int) -> Bool

  /// Returns up to `bytes` of the reserved space to the disk, for a commit that found it full. Returns false when none is
  /// left.
  func releaseReserve(bytes: Int) -> Bool

  /// How many bytes commits can still add when the disk is full: the free pages of the file, and the space
  /// allocated beyond its end.
  var spareBytes: Int { get }

  /// Cancels the exports of the current file that retain too much of it.
  func cancelExports(where isExcessive: ExportJudge)

  /// Opens the copy at `path`, whose structure must have been checked, so that `install` has little left to
  /// do. Readers and commits continue meanwhile. It may be called repeatedly; only the last copy is kept.
  func prepareInstall(from path: String) throws(StorageError)

  /// Releases a prepared copy that will not be installed.
  func abandonInstall()

  /// Replaces all content with that of the copy at `path`, and consumes the copy. Unless the copy was
  /// prepared, it is checked first. A defragmentation in progress is given up. When this throws, either nothing has
  /// changed, or the content was switched but may not survive a crash.
  ///
  /// Readers see the old content until `exclusively` calls its argument, which it must do once. From then on, watches lag behind reads
  /// until this returns, so it waits neither for the disk nor for a thread that does. The next `commit` or `reserve` frees the old file.
  func install(
    from path: String,
    exclusively: (_ switchContent: () -> Void) -> Void
  ) throws(StorageError)

  /// Gives the memory of pages that were mapped by reading back to the system; later reads fetch them again.
  func dropResidentPages()

  /// Frees space that hidden records take, in one short transaction. Returns false if `DeletionPolicy` asks for none.
  func packSparseRecords(quotaBytes: Int?) throws(StorageError) -> Bool
}

extension ChangeRevision {
  /// Before all revisions.
  package static let first = ChangeRevision(main: 0, sub: 0)
  /// After all revisions.
  package static let last = ChangeRevision(main: .max, sub: .max)
}

extension RevisionStorage {
  package var bytesAllocated: Int { bytesOnDisk }

  package var bytesOccupied: Int { bytesInUse }

  package var compressionRatio: Double { 1 }

  package var startsFromIndex: Bool { false }

  package func scanIndex(_ visit: IndexVisitor) throws(StorageError) { throw .cancelled }

  package var indexBytes: Int { 0 }

  package func packSparseRecords(quotaBytes: Int?) throws(StorageError) -> Bool { false }

  package func restoreReads() throws(StorageError) {}

  package func releaseFreePages(isCancelled: () -> Bool) throws(StorageError) {}

  package func reserve(bytes: Int) -> Bool { true }

  package func releaseReserve(bytes: Int) -> Bool { false }

  package var spareBytes: Int { 0 }

  package func cancelExports(where isExcessive: ExportJudge) {}

  package func prepareInstall(from path: String) throws(StorageError) {}

  package func abandonInstall() {}

  /// Installs a copy for a caller that needs no lock to protect readers.
  package func install(from path: String) throws(StorageError) {
    try install(from: path) { $0() }
  }

  /// Rewrites the file without its unused space while readers and commits continue.
  package func defragment() throws(StorageError) {
    try defragment(isCancelled: { false })
  }

  /// Visits everything committed, in ascending order, as a restart does.
  package func scanAll(_ visit: RevisionVisitor) throws(StorageError) {
    try scan(from: .first, through: .last, visit)
  }
}

/// A reader of committed revisions, which one thread at a time may use.
///
/// Between `begin` and `end` it sees the state as of `begin`. After `end` it holds no snapshot.
package protocol RevisionReader: AnyObject {
  /// Takes a snapshot. Must not be called again before `end`.
  func begin() throws(StorageError)

  /// Releases the snapshot; all bytes handed out become invalid.
  func end()

  /// The value of a revision in the snapshot; its bytes are valid until the next read, or `end`. A deleted revision
  /// may still have one.
  func value(of revision: ChangeRevision) throws(StorageError) -> RevisionValue?

  /// The value of a revision in the snapshot. Throws `notResident` instead of waiting for the disk.
  func residentValue(of revision: ChangeRevision) throws(StorageError) -> RevisionValue?

  /// Reads a value that is about to be read again, and keeps it in the cache of values if there is one.
  func load(_ revision: ChangeRevision) throws(StorageError)

  /// Whether `value` would not wait for the disk, as far as is known. Never waits.
  func isResident(_ revision: ChangeRevision) -> Bool

  /// Whether reads go through the system's page cache.
  var usesPageCache: Bool { get }

  /// Reads these revisions of the snapshot from the disk together, for the reads that follow. May wait for the disk.
  func prefetch(_ revisions: [ChangeRevision])

  /// The snapshot's first revision that is not below `first`. Reads no value.
  func revision(from first: ChangeRevision) throws(StorageError) -> ChangeRevision?

  /// Visits the snapshot's revisions from `first` to `last`, both included. Returns false when the visitor
  /// stopped.
  func scan(
    from first: ChangeRevision,
    through last: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) -> Bool
}

extension RevisionReader {
  package func load(_ revision: ChangeRevision) throws(StorageError) {
    _ = try value(of: revision)
  }

  /// For each range of main revisions, whether a change in it is stored. The ranges must ascend. Takes its own snapshot.
  package func hasChanges(in ranges: [ClosedRange<Int64>]) throws(StorageError) -> [Bool] {
    try begin()
    defer { end() }
    var result: [Bool] = []
    var stored = Int64.min
    for range in ranges {
      if stored < range.lowerBound {
        stored = try revision(from: ChangeRevision(main: range.lowerBound, sub: 0))?.main ?? .max
      }
      result.append(range.contains(stored))
    }
    return result
  }
}

/// Everything that one durable transaction writes.
package struct RevisionBatch {
  /// Keys have 1 to `metadataKeyBytesMax` ASCII characters. A value replaces the previous one, and nil
  /// removes the key.
  package var metadata: MetadataChanges
  /// Revisions to remove. Those that are not stored are ignored.
  package var deletions: ArraySlice<ChangeRevision>
  /// Nil leaves the mark as it is.
  package var mark: FlushMark?
  /// The revisions to add, or nil.
  let revisions: Memtable.Slice?
  /// Those that are not written, in ascending order.
  let skipped: [ChangeRevision]
  /// Those that are compressed already.
  var compressed: CompressedValues?

  /// Longest key of metadata, in bytes.
  package static let metadataKeyBytesMax = 128

  package init(
    metadata: MetadataChanges = [],
    deletions: ArraySlice<ChangeRevision> = []
  ) {
    self.init(metadata: metadata, deletions: deletions, revisions: nil, skipped: [])
  }

  init(
    metadata: MetadataChanges,
    deletions: ArraySlice<ChangeRevision>,
    revisions: Memtable.Slice?,
    skipped: [ChangeRevision]
  ) {
    for (key, _) in metadata {
      precondition(
        (1...Self.metadataKeyBytesMax).contains(key.utf8.count)
          && key.utf8.allSatisfy { $0 < 0x80 },
        "not a metadata key: \(key)"
      )
    }
    self.metadata = metadata
    self.deletions = deletions
    self.revisions = revisions
    self.skipped = skipped
  }

  /// Calls `body` with every revision to add, ascending. The value is valid during the call.
  package func forEachRevision<Failure: Error>(
    _ body: (ChangeRevision, RevisionValue) throws(Failure) -> Void
  ) throws(Failure) {
    guard let revisions else { return }
    let first: ChangeRevision = revisions.first
    var nextSkipped: Int = skipped.partitionPoint { $0 >= first }
    let hadKeys: Bool = try revisions.table.forEach(from: revisions.start, to: revisions.end) {
      revision,
      value throws(Failure) in
      while nextSkipped < skipped.count, skipped[nextSkipped] < revision { nextSkipped += 1 }
      if nextSkipped < skipped.count, skipped[nextSkipped] == revision { return true }
      try body(revision, value)
      return true
    }
    precondition(hadKeys, "a flush of tombstones whose keys an install has freed")
  }
}
