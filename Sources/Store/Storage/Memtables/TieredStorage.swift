package import MartletBase
import Synchronization

/// The revision store as MVCC sees it: memtables (one active, the sealed ones before it) over a
/// `RevisionStorage`.
///
/// Threads: one *writer* (the apply thread) appends and seals; one *flusher* runs jobs and deletions; any
/// thread reads through a `StorageReader` of its own. The lock is held only to copy or change lists.
///
/// ## Why a reader always finds what the index names
///
/// The caller follows two rules. A revision enters the index after `append` has returned. Compaction takes a
/// revision out of the index (under the index's own lock) before it calls `delete`, and a reader resolves
/// revisions in the index, under that lock, after `begin` and copies their values before `end`. Let t be the
/// moment at which the reader resolves revision r.
///
/// 1. *r is in a memtable on the list, or committed below.* `append` puts it into the active
///    table; a table leaves the list only in `finish`, after the commit that has it.
/// 2. *The reader pins the list S first and the snapshot L of the store below after it.* If r's
///    table is not in S although r was appended before, the table was dropped before S was taken,
///    so r was committed before L was. If r was appended to a table of S after S was pinned, the
///    reader sees it there, because tables in S are shared, not copied. If r lies in a table that
///    became active after S was pinned, S and L both miss it; then the reader pins S' and L' anew
///    and the first case applies to them. One repetition is enough: S' is taken after t.
/// 3. *r is not deleted below before the reader ends.* Each `delete` raises `epoch`; each reader
///    stores the epoch it saw in `begin`. The flusher leaves a deletion alone, and does not skip
///    its revisions when it flushes, while a reader that began in an earlier epoch has not ended.
///    If the reader resolved r, then r left the index after t, `delete` came after that, and the
///    index's lock orders the reader's store of its epoch before the flusher's look at it. So the
///    flusher sees the reader and waits. If the flusher does not see the reader, the resolution
///    comes after the removal from the index and cannot name r.
///
/// By 3, pinning may wait until the first lookup, so `begin` costs one atomic store and a value
/// that comes from a memtable never touches the store below.
///
/// ## What a crash leaves
///
/// A job commits the revisions up to its seal and the metadata of exactly that state, in one transaction or in pieces that count only
/// together (`FlushMark`). A deletion is committed only after a job that was sealed later than the `delete` call. So the durable
/// metadata always includes the compaction that deleted something, and a replay from the durable applied
/// index finds everything that it can ask for. Deletions that were not committed are forgotten by a crash:
/// whoever rebuilds the index must compact it again up to the compact revision in the metadata, and delete
/// what is removed by that. The metadata must also contain the current revision, because compaction can
/// delete the newest one.
package final class TieredStorage: @unchecked Sendable {
  /// A list of memtables, oldest first; the last one is (or was) active.
  final class TableList: Sendable {
    let tables: [Memtable]

    init(_ tables: [Memtable]) {
      self.tables = tables
    }
  }

  struct Shared {
    var list: TableList
    /// Sealed and not finished, oldest first.
    var jobs: [FlushJob] = []
    /// Deletions that wait for the next seal.
    var unsealed: [Deletions] = []
    /// Deletions whose compaction is durable, oldest first.
    var ready: [Deletions] = []
    var readers: [ReaderSlot] = []
  }

  private static let scratchBytesInitial = 4096

  /// The store below the memtables.
  package let base: any RevisionStorage
  /// The plan of `base`.
  package let memory: MemoryPlan
  let shared: Mutex<Shared>
  /// Held during every commit, so that none runs at the same time as `install`. Its value counts the
  /// installs.
  let commits = Mutex<Int>(0)
  /// Raised by each `delete`. The deletion waits for readers that began in an earlier epoch.
  let epoch = Atomic<UInt64>(1)
  let sealedByteCount = Atomic<Int>(0)
  /// The part of that which is in memory.
  let sealedMemoryByteCount = Atomic<Int>(0)
  let usage: Mutex<Usage>
  let inUse = Atomic<Int>(0)
  let pool: ChunkPool
  let heapTrimPolicy: Mutex<HeapTrimPolicy>
  // Only the writer uses the following fields.
  private var active: Memtable
  private var scratch = ByteWriter(capacity: TieredStorage.scratchBytesInitial)
  private var lastAppended: ChangeRevision?
  private var installs = 0
  /// Owned for the duration of a call, because several threads take turns as the writer.
  private let confinement = ThreadConfinement()

  package init(over base: any RevisionStorage) {
    self.base = base
    memory = base.memory
    heapTrimPolicy = Mutex(HeapTrimPolicy(memory: memory))
    pool = ChunkPool(keptBytesMax: memory.keptMemtableBytesMax)
    active = Memtable(pool: pool)
    shared = Mutex(Shared(list: TableList([active])))
    usage = Mutex(Usage(flushed: base.bytesInUse))
    inUse.store(base.bytesInUse, ordering: .relaxed)
  }

  /// Adds a revision above all appended before; `encode` appends its bytes to an empty writer.
  /// Writer only.
  @inlinable
  package func append(
    _ revision: ChangeRevision,
    tombstone: Bool,
    _ encode: (inout ByteWriter) -> Void
  ) {
    withScratch { writer in
      writer.removeAll()
      encode(&writer)
      append(revision, tombstone: tombstone, taking: &writer)
    }
  }

  @usableFromInline
  func withScratch(_ body: (inout ByteWriter) -> Void) {
    body(&scratch)
  }

  /// Adds the content of `writer`. The memtable takes over the buffer of a large value instead of copying it.
  @usableFromInline
  func append(_ revision: ChangeRevision, tombstone: Bool, taking writer: inout ByteWriter) {
    guard writer.count >= Memtable.blockBytesMin else {
      return append(revision, tombstone: tombstone, bytes: writer.bytes)
    }
    confinement.assertOwner()
    defer { confinement.handOver() }
    advance(to: revision)
    let block = writer.takeBlock(nextCapacity: Self.scratchBytesInitial)
    active.append(revision, tombstone: tombstone, keeping: block)
  }

  /// Adds a revision above all appended before, with a copy of `bytes`. Writer only.
  package func append(
    _ revision: ChangeRevision,
    tombstone: Bool,
    bytes: UnsafeRawBufferPointer
  ) {
    confinement.assertOwner()
    defer { confinement.handOver() }
    advance(to: revision)
    active.append(revision, tombstone: tombstone, bytes)
  }

  /// Adds tombstones above all revisions appended before. The run must not be empty, or change any more. Writer only.
  package func append(_ run: TombstoneRun) {
    confinement.assertOwner()
    defer { confinement.handOver() }
    precondition(run.count > 0, "a run without tombstones")
    advance(to: run.first)
    lastAppended = run.revision(at: run.count - 1)
    active.append(run)
  }

  @inline(__always)
  private func advance(to revision: ChangeRevision) {
    precondition(revision >= .first, "a revision below zero: \(revision)")
    if let lastAppended {
      precondition(lastAppended < revision, "revision \(revision) after \(lastAppended)")
    }
    lastAppended = revision
  }

  /// Bytes that the active memtable holds. Only the writer may read it.
  ///
  /// Seal the memtable at 4 to 8 MiB: larger batches flush no faster, and LMDB keeps memory for the pages of
  /// the largest one.
  package var activeBytes: Int { active.bytes }

  /// Bytes in memtables that are sealed and not flushed yet. Any thread.
  package var sealedBytes: Int { sealedByteCount.load(ordering: .relaxed) }

  /// Bytes in all memtables, without the runs of tombstones. Only the writer may read it.
  package var memoryBytes: Int {
    active.bytes - active.borrowedBytes + sealedMemoryByteCount.load(ordering: .relaxed)
  }

  /// Whether the active memtable has a run of tombstones. Only the writer may read it.
  package var hasActiveRun: Bool { active.borrowedBytes > 0 }

  /// Closes the active memtable and starts the next. Writer only.
  ///
  /// - Parameter metadata: What belongs to exactly this state: applied index, term, membership, compact and
  ///   current revision, hash, leases. It becomes durable together with the revisions or not at all. Keys
  ///   that are not named keep their values.
  /// - Returns: The work for the flusher, to be run in the order of the seals; nil when there is
  ///   neither a revision nor metadata nor a deletion that waits.
  package func seal(metadata: MetadataChanges) -> FlushJob? {
    confinement.assertOwner()
    defer { confinement.handOver() }
    let table = active
    let count = table.count
    let next = count > 0 ? Memtable(pool: pool) : table
    let installs = installs
    let job = shared.withLock { shared -> FlushJob? in
      guard count > 0 || !metadata.isEmpty || !shared.unsealed.isEmpty else { return nil }
      let job = FlushJob(
        storage: self,
        table: count > 0 ? table : nil,
        metadata: metadata,
        deletions: shared.unsealed,
        installs: installs
      )
      shared.unsealed = []
      shared.jobs.append(job)
      if count > 0 { shared.list = TableList(shared.list.tables + [next]) }
      return job
    }
    if job != nil, count > 0 {
      sealedByteCount.add(table.bytes, ordering: .relaxed)
      sealedMemoryByteCount.add(table.bytes - table.borrowedBytes, ordering: .relaxed)
      active = next
      noteUsage { usage in
        usage.sealed += table.bytes
        usage.active = 0
      }
    }
    return job
  }

  /// The committed bytes of a metadata key: what a restart reads. Any thread.
  package func metadata(_ key: String) throws(StorageError) -> [UInt8]? {
    try base.metadata(key)
  }

  /// Visits the committed metadata keys that begin with `prefix`, ascending: what a restart reads.
  /// Any thread.
  package func forEachMetadata(
    prefix: String,
    _ visit: MetadataVisitor
  ) throws(StorageError) {
    try base.forEachMetadata(prefix: prefix, visit)
  }

  /// Replaces everything, including the memtables, with the copy at `path`. Only the writer may call it.
  /// `exclusively` must call its argument, which does the replacing without waiting for the disk, once, while it holds whatever lock makes
  /// readers see either the old or the new state and no mixture.
  ///
  /// Jobs that are not finished become void, and waiting deletions are forgotten. A reader in use keeps what
  /// it has pinned, but a revision of the old state that it has not looked up yet may be gone, and its scans may fail.
  package func install(
    from path: String,
    exclusively: (_ replace: () -> Void) -> Void
  ) throws(StorageError) {
    confinement.assertOwner()
    defer { confinement.handOver() }
    try commits.withLock { commitInstalls throws(StorageError) in
      defer { commitInstalls = installs }
      try base.install(from: path) { switchContent in
        withoutActuallyEscaping(switchContent) { switchContent in
          exclusively {
            switchContent()
            installs = commitInstalls + 1
            forgetMemtables()
          }
        }
      }
    }
  }

  /// Replaces everything with the copy at `path`, for a caller that needs no lock to protect readers.
  package func install(from path: String) throws(StorageError) {
    try install(from: path) { $0() }
  }

  private func forgetMemtables() {
    let fresh = Memtable(pool: pool)
    active = fresh
    lastAppended = nil
    shared.withLock { shared in
      shared.list = TableList([fresh])
      // The flusher keeps its void jobs for a while, and the new state needs the memory of their tables.
      for job in shared.jobs { job.table = nil }
      shared.jobs = []
      shared.unsealed = []
      shared.ready = []
    }
    sealedByteCount.store(0, ordering: .relaxed)
    sealedMemoryByteCount.store(0, ordering: .relaxed)
    noteUsage { $0 = Usage(flushed: base.bytesInUse) }
  }

  /// A reader for one thread at a time. Any thread.
  package func makeReader() -> StorageReader {
    let slot = ReaderSlot()
    shared.withLock { $0.readers.append(slot) }
    return StorageReader(self, slot)
  }

  func remove(_ slot: ReaderSlot) {
    shared.withLock { shared in shared.readers.removeAll { $0 === slot } }
  }
}

extension TieredStorage {
  /// Defragments the store below; memtables are not affected. Call it on a background thread other than the
  /// flusher.
  ///
  /// Throws `cancelled` soon after `isCancelled` returns true; nothing has changed then.
  package func defragment(
    isCancelled: () -> Bool = { false }
  ) throws(StorageError) {
    try base.defragment(isCancelled: isCancelled)
    noteFlushed()
  }
}
