import CMartletSupport
import MartletBase
import MartletStorage

/// The changes of one request, which share the main revision and have consecutive sub-revisions.
struct WriteTransaction {
  let main: Int64
  /// The number of changes so far.
  fileprivate(set) var count: UInt32 = 0
  /// The pairs of the response that are read later.
  var later: DeferredPairs
  /// How many keys the current operation is still going to delete, if it may delete several.
  fileprivate var deletionsLeft: Int = 0
  /// The tombstones of the current operation that are not in the memtable yet. Invariant: nil between operations.
  fileprivate var run: TombstoneRun?

  init(main: Int64, later: DeferredPairs = DeferredPairs()) {
    self.main = main
    self.later = later
  }

  fileprivate var nextRevision: ChangeRevision { ChangeRevision(main: main, sub: Int64(count)) }

  /// The revision that a read within the transaction reads at and reports.
  var readRevision: Int64 { count > 0 ? main : main - 1 }

  /// Begins an operation that deletes up to `count` keys.
  mutating func beginDeletion(count: Int) {
    assert(deletionsLeft == 0 && run == nil, "the previous deletion has not ended")
    deletionsLeft = count
  }

  /// Ends that operation, and adds its tombstones to the memtable unless they were copied there.
  mutating func endDeletion(into storage: TieredStorage) {
    deletionsLeft = 0
    if let run = run.take() { storage.append(run) }
  }
}

/// Encodes each change once, for the memtable, the state hash and the events. Apply thread, inside a batch.
///
/// The tombstones of an operation that deletes many keys are not copied into the memtable, which could exceed the memory. They
/// borrow their keys from the index until a flush has written them.
struct ChangeWriter: ~Copyable {
  /// What the state hash records.
  private enum Tag: UInt64 {
    case put = 0
    case tombstone = 1
    case compaction = 2
    case rangeCompaction = 3
  }

  /// The size of a copied tombstone in the memtable, without its key.
  private static let tombstoneOverheadBytes: Int = 34

  /// CRC32C over every change and compaction, in order. Invariant: it is the same on all members that have applied an entry.
  private(set) var stateHash: UInt32
  /// A deletion whose tombstones would take more of the memtable borrows their keys.
  fileprivate var copiedTombstoneBytesMax: Int = Store.copiedTombstoneBytesMax
  /// Shared by all runs of tombstones. Invariant: it is nil, or it retains the store's current index.
  private var keyLoan: KeyLoan?
  /// Has no content between calls.
  private var scratch = ByteWriter(capacity: 64)

  init(stateHash: UInt32) {
    self.stateHash = stateHash
  }

  /// Encodes the next change of a request into the memtable. Returns the pair's length.
  mutating func append(
    _ parts: KeyValueParts,
    isTombstone: Bool,
    in change: inout WriteTransaction,
    to storage: TieredStorage,
    _ events: inout EventRecorder
  ) -> Int {
    assert(change.run == nil, "a change would precede the tombstones before it in the memtable")
    var size: Int = 0
    storage.append(change.nextRevision, tombstone: isTombstone) { pair in
      parts.encode(into: &pair)
      size = pair.count
      note(pair.bytes, isTombstone: isTombstone, in: &change, &events)
    }
    return size
  }

  /// Adds a tombstone that borrows `key`, which must be the bytes in the store's index, and returns its length. Returns nil if
  /// the operation is small enough for copies.
  @inline(__always)
  mutating func borrow(
    _ key: UnsafeRawBufferPointer,
    from index: @autoclosure () -> KeyIndex,
    pins: PinTable,
    in change: inout WriteTransaction,
    _ events: inout EventRecorder
  ) -> Int? {
    guard change.deletionsLeft > 0 else { return nil }
    defer { change.deletionsLeft -= 1 }
    let expectedBytes: Int = change.deletionsLeft * (key.count + Self.tombstoneOverheadBytes)
    if change.run == nil, expectedBytes > copiedTombstoneBytesMax {
      let loan: KeyLoan = keyLoan ?? KeyLoan(from: index())
      keyLoan = loan
      change.run = TombstoneRun(
        from: change.nextRevision,
        capacity: change.deletionsLeft,
        loan: loan,
        pin: BorrowedKeysPin(deletedAt: change.main, pins)
      )
    }
    guard let run = change.run else { return nil }
    run.append(key: key)
    scratch.removeAll()
    KeyValueParts(key: key).encode(into: &scratch)
    note(scratch.bytes, isTombstone: true, in: &change, &events)
    return scratch.count
  }

  /// Must be called when an install replaces the index.
  mutating func endLoan() {
    keyLoan.take()?.end()
  }

  /// The encoded header of a txn's response, whose revision is known only at its end. Valid until the next call of the writer.
  @inline(__always)
  mutating func encode(_ header: ResponseHeader, revision: Int64) -> UnsafeRawBufferPointer {
    scratch.removeAll()
    header.write(revision: Revision(revision), into: &scratch)
    return scratch.bytes
  }

  @inline(__always)
  private mutating func note(
    _ encoded: UnsafeRawBufferPointer,
    isTombstone: Bool,
    in change: inout WriteTransaction,
    _ events: inout EventRecorder
  ) {
    let revision: ChangeRevision = change.nextRevision
    let tag: UInt64 = isTombstone ? Tag.tombstone.rawValue : Tag.put.rawValue
    hash(main: revision.main, sub: UInt64(revision.sub), tag: tag, bytes: encoded)
    events.record(revision, isTombstone: isTombstone, encoded: encoded)
    change.count += 1
  }

  // MARK: The state hash

  mutating func noteCompaction(at revision: Int64) {
    hash(main: revision, sub: .max, tag: Tag.compaction.rawValue, bytes: nil)
  }

  mutating func noteCompaction(of range: RangeCompaction) {
    (range.key + range.end).withUnsafeBytes {
      hash(main: range.revision, sub: .max, tag: Tag.rangeCompaction.rawValue, bytes: $0)
    }
  }

  mutating func restartStateHash(from hash: UInt32) {
    stateHash = hash
  }

  /// Continues the state hash with `main`, `sub` and `tag`, each as 8 bytes in little endian, and with `bytes`.
  private mutating func hash(main: Int64, sub: UInt64, tag: UInt64, bytes: UnsafeRawBufferPointer?)
  {
    let words = (UInt64(bitPattern: main).littleEndian, sub.littleEndian, tag.littleEndian)
    withUnsafeBytes(of: words) {
      stateHash = martlet_crc32c(stateHash, $0.baseAddress, $0.count)
    }
    if let bytes { stateHash = martlet_crc32c(stateHash, bytes.baseAddress, bytes.count) }
  }
}

extension Store {
  /// The default of `copiedTombstoneBytesMax`. A run has a fixed cost of a few hundred bytes.
  package static let copiedTombstoneBytesMax: Int = 4 << 10

  /// See `ChangeWriter`. The simulator lowers it.
  package var copiedTombstoneBytesMax: Int {
    get { writer.copiedTombstoneBytesMax }
    set { writer.copiedTombstoneBytesMax = newValue }
  }

  /// See `ChangeWriter.stateHash`. Apply thread.
  package var stateHash: UInt32 { writer.stateHash }

  /// Resets the state hash, at an entry at which all members do so.
  package func restartStateHash() {
    writer.restartStateHash(from: 0)
  }
}
