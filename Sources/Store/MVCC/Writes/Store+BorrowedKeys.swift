import MartletBase
import MartletStorage
import Synchronization

/// Keeps the keys of a run of tombstones in place in the index.
///
/// Only a compaction beyond a tombstone frees its key, and the pin holds that up.
private final class BorrowedKeysPin {
  private let pins: PinTable
  private let slot: Int

  /// The store's lock must be held.
  init(deletedAt revision: Int64, _ pins: PinTable) {
    self.pins = pins
    slot = pins.pin(revision)
  }

  deinit {
    pins.unpin(slot)
  }
}

// The tombstones of an operation that deletes many keys are not copied into the memtable, which could exceed the memory. They refer to
// the keys in the index, until a flush has written them in pieces. Apply thread, inside a batch.
extension Store {
  /// See `copiedTombstoneBytesMax`. A run has a fixed cost of a few hundred bytes.
  package static let copiedTombstoneBytesMax: Int = 4 << 10
  /// What a copied tombstone takes in the memtable beside its key.
  private static let tombstoneOverheadBytes: Int = 34

  /// Notes the tombstone of a key in the index and returns its length, unless the operation is small enough for copies.
  @inline(__always)
  func borrow(_ key: UnsafeRawBufferPointer, in change: inout WriteTransaction) -> Int? {
    guard change.deletionsLeft > 0 else { return nil }
    defer { change.deletionsLeft -= 1 }
    let expectedBytes: Int = change.deletionsLeft * (key.count + Self.tombstoneOverheadBytes)
    if change.run == nil, expectedBytes > copiedTombstoneBytesMax {
      let loan: KeyLoan = keyLoan ?? KeyLoan(from: index)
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
    tombstoneScratch.removeAll()
    KeyValueParts(key: key).encode(into: &tombstoneScratch)
    note(tombstoneScratch.bytes, isTombstone: true, in: &change)
    return tombstoneScratch.count
  }

  /// Must follow an operation that has set `deletionsLeft`.
  func endDeletion(in change: inout WriteTransaction) {
    change.deletionsLeft = 0
    if let run = change.run.take() { storage.append(run) }
  }

  /// Asks for the flush that a compaction has to wait for, if keys are borrowed.
  func releaseBorrowedKeysSoon() {
    if storage.hasActiveRun { isFlushWanted.store(true, ordering: .releasing) }
  }
}
