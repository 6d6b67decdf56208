import CMartletGuardedLMDB
import Glibc
package import MartletBase
import MartletFiles
package import MartletThreads
import Synchronization

/// The `RevisionStorage` for production: one LMDB file.
///
/// Commits sync twice (first the pages, then the header), so a crash leaves the state before or after a
/// commit, never one in between. Locks are taken in this order: `replacing`, `writing`,
/// `slots`, `exports`, `current`.
package final class LMDBStorage: RevisionStorage {
  /// The steps of a defragmentation or an install. After `swapped`, the path leads to a new file.
  package enum Step: CaseIterable, Sendable {
    case copied
    case caughtUp
    case synced
    case renamed
    case swapped
  }

  package struct Options: Sendable {
    package let memory: MemoryPlan
    /// Address space to map at first, in bytes; doubled whenever the file outgrows it. Less is mapped where
    /// the address space is limited.
    package var mapBytes = 64 << 30
    /// Most readers that can hold a snapshot at the same time.
    package var readersMax = 512
    /// Opens an existing file without locking it, and without changing it or anything beside it. This is for
    /// a copy that nobody writes to. Every change fails.
    package var isReadOnly = false
    /// Checks the pages of revisions during the first `scanAll` instead of at opening, so that a file that is larger than
    /// memory is read only once. Until then only metadata may be read. An earlier commit completes the check first.
    package var checksPagesDuringScan = false
    /// Lets a start call `scanIndex` if the file has a complete index. That leaves the verification of the revisions to a scrub.
    package var mayStartFromIndex = false
    /// Makes each commit durable. Without it, a crash may leave the file in any state, so it suits a file
    /// that nobody relies on before `sync` has returned. Committed data is then written to the disk in steps,
    /// and commits wait for it when they are far ahead (see `WriteBehind`).
    package var syncsCommits = true
    /// The system calls that bring data to the disk where LMDB does not do it itself: without `syncsCommits`,
    /// and when a file is opened.
    package var disk = DiskCalls()
    /// The system calls with which readers examine and fill the page cache.
    package var pageCache = PageCacheCalls()
    /// How a new file is written, and the key of an existing one.
    package var encoding = StoreEncoding()
    /// Lets commits compress large values faster, but less. This is for a serving member: a store that is built from
    /// another one must fit into that one's quota.
    package var prefersSpeed = false
    /// The memory for the content of compressed records that were read recently, in bytes.
    package var cacheBytes: Int
    /// A store needs an index from this size on, which is that of its revisions without compression. A smaller one is read quickly.
    package var indexedBytesMin = 64 << 20
    /// A block of the index takes no further entry at this size, before compression.
    package var indexBlockBytes = 32 << 10
    /// Called at each step of a defragmentation or an install.
    package var atStep: (@Sendable (Step) -> Void)?
    /// Called when a step of an install has failed and is about to be tried again.
    package var willRetry: (@Sendable (StorageError) -> Void)?

    /// A member passes its plan. The default suits a tool, which has its process to itself.
    package init(memory: MemoryPlan = MemoryPlan(.read())) {
      self.memory = memory
      cacheBytes = memory.storeCacheBytes
    }
  }

  /// A defragmentation stops commits for its last round when the round before copied fewer bytes than this.
  static let catchUpBytesMax = 1 << 20
  /// How many bytes one transaction writes in such a round. LMDB keeps the memory that its largest
  /// transaction took.
  static let catchUpBatchBytesMax = 4 << 20
  /// The same before compression, which bounds the time until a cancellation is noticed.
  static let catchUpPlainBytesMax = 32 << 20
  /// How many deletions one transaction repeats while a defragmentation catches up.
  static let catchUpDeletionsMax = 10_000
  /// How many rounds a defragmentation copies at most before it stops commits.
  static let catchUpRoundsMax = 8
  /// How often a step of an install is tried, and the pause between two attempts: half a minute in total.
  static let installAttemptsMax = 120
  static let installPauseMicroseconds: UInt32 = 250_000

  /// The environment that new read transactions use, or why there is none.
  enum Current {
    case open(LMDBEnvironment)
    case reopening
    case failed(StorageError)

    var environment: LMDBEnvironment? { if case .open(let open) = self { open } else { nil } }
  }

  /// What any thread may know of the file, as of the last commit.
  struct Published {
    var summary = StoreSummary()
    var hasSkippedRecords = false
  }

  struct PreparedCopy {
    var path: String
    var environment: LMDBEnvironment
  }

  struct Writing {
    var environment: LMDBEnvironment?
    /// Replaced environments that readers may still use.
    var retired: [LMDBEnvironment] = []
    /// The deletions that a defragmentation has yet to repeat in its copy; nil while there is no defragmentation.
    var deletedSinceCopy: [ChangeRevision]?
    /// The file was replaced, and the renaming may not be durable yet.
    var nameIsUnsynced = false
    /// A commit failed, and what it wrote may still be in the page cache.
    var hasFailedWrites = false
    /// How much disk space is kept allocated beyond the end of the file; see `reserve`.
    var tailBytes = 0
    /// Used only without `Options.syncsCommits`.
    var writeBehind = WriteBehind()
    /// The first write that failed, kept only without `Options.syncsCommits`. The system reports the failure
    /// once, and the lost data may be anywhere in the file, so every later commit and sync fails too.
    var writeFailure: StorageError?
  }

  /// The path of the file.
  package let path: String
  package let damage = DamageLatch()
  /// The long operations on this store.
  package let activities = Activities()
  let options: Options
  /// The lock that keeps other processes and objects from opening the store; nil if it is read-only.
  private let owner: OpenFile?
  let generation = Atomic<UInt64>(1)
  /// Held by an install or a defragmentation, from its beginning to its end, because both replace the file.
  let replacing = Mutex<Void>(())
  /// How many installs are waiting or running. A defragmentation gives up when there is one.
  let waitingInstalls = Atomic<Int>(0)
  /// A checked copy that has been opened so that it can be installed quickly.
  let prepared = Mutex<PreparedCopy?>(nil)
  let writing: Mutex<Writing>
  let slots = Mutex<[LMDBReadSlot]>([])
  /// Exports that have not ended.
  let exports = Mutex<[LMDBExport]>([])
  let current: Mutex<Current>
  /// See `Options.checksPagesDuringScan`. No other lock is taken while this one is held.
  let suspendedCheck: Mutex<SuspendedCheck?>
  let published = Mutex(Published())
  private let isClosed = Atomic<Bool>(false)
  private let onDisk = Atomic<Int>(0)
  private let allocated = Atomic<Int>(0)
  private let occupied = Atomic<Int>(0)
  /// The sum of what commits without deletions have added to `bytesOccupied`.
  let bytesFlushed = Atomic<Int>(0)
  private let inUse = Atomic<Int>(0)
  private let ratio = Atomic<Double>(1)
  private let hasKey = Atomic<Bool>(false)

  /// Opens the store at `path`, or creates it there; its directory must exist.
  ///
  /// Throws `inUse`, `notAStore`, `formatOlder`, `formatNewer`, `keyRequired` or `corrupt` when the file cannot be used, and leaves the
  /// file as it is. Every page's structure is checked, unless `options` defer that; `scanAll` verifies the records.
  package init(path: String, options: Options = Options()) throws(StorageError) {
    self.path = path
    self.options = options
    do {
      owner = options.isReadOnly ? nil : try OpenFile(locking: path + ".owner")
    } catch {
      throw error.isLocked ? .inUse(path: path) : StorageError(error)
    }
    if !options.isReadOnly { Self.removeLeftovers(of: path) }
    let check = options.checksPagesDuringScan ? try SuspendedCheck(path, options.pageCache) : nil
    let isNew =
      check != nil
      ? false : try LMDBHeader.check(path: path, visitsAllPages: true, options.pageCache)
    suspendedCheck = Mutex(check)
    let environment = try LMDBEnvironment(path: path, options, isChecked: !isNew)
    writing = Mutex(Writing(environment: environment))
    current = Mutex(.open(environment))
    publishSizes(environment)
    if !options.isReadOnly { try discardUnfinishedFlush() }
  }

  deinit {
    close()
  }

  package var memory: MemoryPlan { options.memory }

  /// Closes the file, so that it can be opened again while references to this object remain. No reader may be
  /// between `begin` and `end`, and no other call may be in progress. Later calls fail.
  package func close() {
    guard !isClosed.exchange(true, ordering: .relaxed) else { return }
    // An environment closes with the last reference to it.
    writing.withLock { writing in
      writing.environment = nil
      writing.retired = []
    }
    prepared.withLock { $0 = nil }
    suspendedCheck.withLock { $0 = nil }
    current.withLock { $0 = .failed(Self.closed) }
    owner?.close()
  }

  private static var closed: StorageError {
    .io(during: "access", code: EBADF, reason: "the store is closed")
  }

  private static func removeLeftovers(of path: String) {
    for leftover in [path + "-lock", copyPath(of: path), copyPath(of: path) + "-lock"] {
      unlink(leftover)
    }
  }

  /// The path of the new file that a defragmentation writes.
  package static func copyPath(of path: String) -> String { path + ".defrag" }

  package var bytesOnDisk: Int { onDisk.load(ordering: .relaxed) }

  package var bytesAllocated: Int { allocated.load(ordering: .relaxed) }

  package var bytesOccupied: Int { occupied.load(ordering: .relaxed) }

  package var bytesInUse: Int { inUse.load(ordering: .relaxed) }

  package var compressionRatio: Double { ratio.load(ordering: .relaxed) }

  /// About how much space the revisions would take without compression, which measures the work of reading all of them.
  package var plainBytes: Int {
    let space = published.withLock { $0.summary.plainSpace }
    return space > 0 ? space : bytesInUse
  }

  /// The number of the format that every open file has.
  package static var formatVersion: Int { Int(FileFormat.version) }

  package var isEncrypted: Bool { hasKey.load(ordering: .relaxed) }

  /// How a file that replaces this one is to be written.
  package var encoding: StoreEncoding { options.encoding }

  /// Whether a defragmentation would add encryption, or replace a damaged index.
  package var needsConversion: Bool { hasDamagedIndex || (encoding.key != nil && !isEncrypted) }

  /// The memory of the cache of values.
  package var cachedBytes: Int { current.withLock { $0.environment?.codec }?.cache.byteCount ?? 0 }

  /// The options for an environment of this store, or of a file that is to replace it.
  func environmentOptions(mapBytes: Int) -> Options {
    var options = options
    options.mapBytes = mapBytes
    return options
  }

  /// Publishes the sizes and the encryption. No commit may be in progress.
  func publishSizes(_ environment: LMDBEnvironment) {
    let summary = environment.committed.summary
    published.withLock { $0.summary = summary }
    ratio.store(
      summary.plainSpace > 0 && summary.storedSpace > 0
        ? Double(summary.storedSpace) / Double(summary.plainSpace) : 1,
      ordering: .relaxed
    )
    hasKey.store(environment.codec.format.key != nil, ordering: .relaxed)
    let sizes = environment.sizes()
    onDisk.store(sizes.onDisk, ordering: .relaxed)
    allocated.store(sizes.allocated, ordering: .relaxed)
    occupied.store(sizes.occupied, ordering: .relaxed)
    inUse.store(min(summary.defragmentedBytes, sizes.occupied), ordering: .relaxed)
  }

  package func makeReader() -> any RevisionReader {
    makeLMDBReader()
  }

  private func makeLMDBReader() -> LMDBReader {
    let slot = LMDBReadSlot(self)
    slots.withLock { $0.append(slot) }
    return LMDBReader(self, slot)
  }

  /// Whether an install is waiting or running, for which a defragmentation gives up. Any thread may ask.
  package var hasWaitingInstall: Bool { waitingInstalls.load(ordering: .relaxed) > 0 }

  /// How many reads are in progress. Any thread may ask.
  package var openReads: Int {
    slots.withLock { slots in slots.count { $0.isActive } }
  }

  func remove(_ slot: LMDBReadSlot) {
    slots.withLock { slots in slots.removeAll { $0 === slot } }
  }

  /// The environment for a new read transaction, counted as used, and its generation.
  func use() throws(StorageError) -> (LMDBEnvironment, UInt64) {
    while true {
      let current = self.current.withLock { current in
        if case .open(let environment) = current {
          environment.uses.add(1, ordering: .relaxed)
        }
        return (current, generation.load(ordering: .relaxed))
      }
      switch current.0 {
      case .open(let environment): return (environment, current.1)
      case .failed(let error): throw error
      case .reopening: usleep(100)
      }
    }
  }

  package func metadata(_ key: String) throws(StorageError) -> [UInt8]? {
    let reader = makeLMDBReader()
    try reader.begin()
    defer { reader.end() }
    return try reader.slot.reading { snapshot throws(StorageError) in
      try snapshot.records.content(of: NamedKey.metadata(key))
    }
  }

  package func forEachMetadata(
    prefix: String,
    _ visit: MetadataVisitor
  ) throws(StorageError) {
    let reader = makeLMDBReader()
    try reader.begin()
    defer { reader.end() }
    try reader.slot.reading { snapshot throws(StorageError) in
      try snapshot.records.forEachMetadata(prefix: prefix, visit)
    }
  }

  package func unfinishedFlush() throws(StorageError) -> ChangeRevision? {
    let reader = makeLMDBReader()
    try reader.begin()
    defer { reader.end() }
    return try reader.unfinishedFlush()
  }

  package func scan(
    from first: ChangeRevision,
    through last: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) {
    let reader = makeLMDBReader()
    try reader.begin()
    defer { reader.end() }
    // The check cannot stay ahead of a cursor that skips hidden records.
    if first != .first || hiddenCount > 0 { try finishSuspendedCheck() }
    let check = suspendedCheck.withLock { $0.take() }
    defer { withExtendedLifetime(check) {} }
    let last = try min(last, reader.unfinishedFlush()?.predecessor ?? .last)
    _ = try reader.slot.scan(from: first, through: last, following: check?.structure, visit)
  }

  private func finishSuspendedCheck() throws(StorageError) {
    guard let check = suspendedCheck.withLock({ $0.take() }) else { return }
    defer { withExtendedLifetime(check) {} }
    try damage.noting(check.structure.finish)
  }

  package func dropResidentPages() {
    guard let (environment, _) = try? use() else { return }
    environment.dropResidentPages()
    environment.uses.subtract(1, ordering: .releasing)
  }

  /// Makes the renaming of a new file durable, so that a crash does not bring the replaced one back. Commits
  /// wait for it.
  func syncName(_ writing: inout Writing) throws(StorageError) {
    guard writing.nameIsUnsynced else { return }
    try StorageError.wrapping(Files.syncDirectory(Files.parent(of: path)))
    writing.nameIsUnsynced = false
  }

  func ensureOpen(_ writing: inout Writing) throws(StorageError) -> LMDBEnvironment {
    try finishSuspendedCheck()
    if writing.environment == nil, !isClosed.load(ordering: .relaxed) {
      try open(&writing, mapBytes: options.mapBytes)
    }
    guard let environment = writing.environment else { throw Self.closed }
    return environment
  }

  /// Makes every reader release its environment: at once when it is idle, otherwise when its current read
  /// ends.
  func retireReaders() {
    slots.withLock { slots in
      for slot in slots { slot.retire() }
    }
  }

  /// Closes replaced environments that have no users left. Must not be called on a reader's thread.
  func closeRetired(_ writing: inout Writing) {
    writing.retired.removeAll { $0.uses.load(ordering: .acquiring) == 0 }
  }
}
