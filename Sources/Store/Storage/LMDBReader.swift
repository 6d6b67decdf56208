import CMartletLMDB
import Glibc
import MartletBase
import Synchronization

/// A read transaction of LMDB that is kept between reads and renewed, which is much cheaper than beginning
/// another.
///
/// Only one thread at a time uses it, that of its reader. `retire` alone may come from another thread, when
/// the environment has been replaced; `state` decides which of them may touch the transaction.
final class LMDBReadSlot: @unchecked Sendable {
  // Safe to share: only the thread that moved `state` away from `idle` uses the fields.
  private static let idle = 0
  private static let active = 1
  /// A read is in progress, and the transaction is to be freed rather than kept when it ends.
  private static let activeRetired = 2
  /// `retire` is freeing the transaction.
  private static let seized = 3

  private let state = Atomic<Int>(LMDBReadSlot.idle)
  private unowned let storage: LMDBStorage
  private var environment: LMDBEnvironment?
  private var generation: UInt64 = 0
  private var transaction: OpaquePointer?
  private var cursor: OpaquePointer?
  private var cursorIsStale = true

  init(_ storage: LMDBStorage) {
    self.storage = storage
  }

  deinit {
    drop()
  }

  /// Whether a read is in progress. Any thread may ask.
  var isActive: Bool {
    let state = state.load(ordering: .relaxed)
    return state == Self.active || state == Self.activeRetired
  }

  func begin() throws(StorageError) {
    claim()
    do throws(StorageError) {
      if transaction != nil, generation == storage.generation.load(ordering: .acquiring) {
        if mdb_txn_renew(transaction) == 0 {
          cursorIsStale = true
          return
        }
      }
      drop()
      try attach()
    } catch {
      state.store(Self.idle, ordering: .releasing)
      throw error
    }
  }

  func end() {
    mdb_txn_reset(transaction)
    let (exchanged, _) = state.compareExchange(
      expected: Self.active,
      desired: Self.idle,
      ordering: .acquiringAndReleasing
    )
    if !exchanged {
      drop()
      state.store(Self.idle, ordering: .releasing)
    }
  }

  /// Frees the transaction: at once when the slot is idle, otherwise when the current read ends. Any thread
  /// may call it.
  func retire() {
    while true {
      let (seized, found) = state.compareExchange(
        expected: Self.idle,
        desired: Self.seized,
        ordering: .acquiringAndReleasing
      )
      if seized {
        drop()
        state.store(Self.idle, ordering: .releasing)
        return
      }
      if found == Self.activeRetired { return }
      let (marked, _) = state.compareExchange(
        expected: Self.active,
        desired: Self.activeRetired,
        ordering: .acquiringAndReleasing
      )
      if marked { return }
    }
  }

  private func claim() {
    while true {
      let (claimed, found) = state.compareExchange(
        expected: Self.idle,
        desired: Self.active,
        ordering: .acquiringAndReleasing
      )
      if claimed { return }
      precondition(found == Self.seized, "begin twice")
      sched_yield()
    }
  }

  private func attach() throws(StorageError) {
    let (environment, generation) = try storage.use()
    var begun: OpaquePointer?
    let status = mdb_txn_begin(environment.handle, nil, UInt32(MDB_RDONLY), &begun)
    guard status == 0 else {
      environment.uses.subtract(1, ordering: .releasing)
      throw StorageError(lmdb: status, during: "reading", path: storage.path)
    }
    self.environment = environment
    self.generation = generation
    transaction = begun
    cursorIsStale = true
  }

  private func drop() {
    if let cursor { mdb_cursor_close(cursor) }
    cursor = nil
    if let transaction { mdb_txn_abort(transaction) }
    transaction = nil
    if let environment {
      self.environment = nil
      environment.uses.subtract(1, ordering: .releasing)
    }
  }

  /// A cursor on the current snapshot.
  @inline(__always)
  private func freshCursor() throws(StorageError) -> OpaquePointer {
    if let cursor {
      if cursorIsStale {
        mdb_cursor_renew(transaction, cursor)
        cursorIsStale = false
      }
      return cursor
    }
    guard let environment else { preconditionFailure("a read outside begin and end") }
    var opened: OpaquePointer?
    let status = mdb_cursor_open(transaction, environment.database, &opened)
    guard status == 0, let opened else {
      throw StorageError(lmdb: status, during: "reading", path: storage.path)
    }
    cursor = opened
    cursorIsStale = false
    return opened
  }

  func value(of revision: ChangeRevision) throws(StorageError) -> RevisionValue? {
    let cursor = try freshCursor()
    var data = MDB_val()
    let status = RevisionKey(revision).withValue { mdb_cursor_get(cursor, &$0, &data, MDB_SET_KEY) }
    if status == MDB_NOTFOUND { return nil }
    guard status == 0 else {
      throw StorageError(lmdb: status, during: "reading", path: storage.path)
    }
    guard let value = RevisionKey.value(of: data) else {
      throw .corrupt(path: storage.path, reason: "revision \(revision) has no value")
    }
    return value
  }

  /// The records of the current snapshot.
  func records() throws(StorageError) -> CursorScan {
    try CursorScan(cursor: freshCursor(), path: storage.path)
  }

  /// Returns false when the visitor stopped. A long scan drops the pages that it made resident at intervals.
  func scan(
    from first: ChangeRevision,
    through last: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) -> Bool {
    var resident = 0
    defer { if resident > 0 { environment?.dropResidentPages() } }
    var isPastLast = false
    let isAtEnd = try records().forEachRevision(from: first) { revision, isTombstone, bytes in
      guard revision <= last else {
        isPastLast = true
        return false
      }
      guard visit(revision, isTombstone, bytes) else { return false }
      resident += bytes.count
      if resident > LMDBStorage.scanResidentBytesMax {
        environment?.dropResidentPages()
        resident = 1
      }
      return true
    }
    return isAtEnd || isPastLast
  }
}

/// The reader over an `LMDBReadSlot`.
final class LMDBReader: RevisionReader {
  private let storage: LMDBStorage
  let slot: LMDBReadSlot

  init(_ storage: LMDBStorage, _ slot: LMDBReadSlot) {
    self.storage = storage
    self.slot = slot
  }

  deinit {
    slot.retire()
    storage.remove(slot)
  }

  override func begin() throws(StorageError) {
    try slot.begin()
  }

  override func end() {
    slot.end()
  }

  override func value(of revision: ChangeRevision) throws(StorageError) -> RevisionValue? {
    try slot.value(of: revision)
  }

  override func scan(
    from first: ChangeRevision,
    through last: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) -> Bool {
    try slot.scan(from: first, through: last, visit)
  }
}
