import Synchronization

/// The revisions that reads in progress depend on: compaction waits for the older ones.
///
/// A read that proceeds at its client's pace has a pin that can be revoked. A revoked pin holds its revision only until
/// the step in progress has ended.
final class PinTable: Sendable {
  private struct Slot {
    var revision: Int64
    /// The table's epoch when the read was checked against the range compactions.
    var epoch = Int.max
    /// The keys that are read, in the form of a request; nil if they are not known.
    var keys: (key: [UInt8], rangeEnd: [UInt8])?
    var isRevocable = false
    var isRevoked = false
    /// Whether a run of tombstones holds the pin.
    var borrowsKeys: Bool = false
    /// The steps in progress. The watches of a large revision share one pin.
    var useCount: Int = 0

    var isHeld: Bool { !isRevoked || useCount > 0 }

    /// Whether the read may need a revision that the compaction of `range` removes, in a table that is at the epoch `current`.
    func delays(_ range: RangeCompaction, at current: Int) -> Bool {
      guard epoch < current, revision < range.revision else { return false }
      guard let (key, rangeEnd) = keys else { return true }
      return key.withUnsafeBytes { key in
        rangeEnd.withUnsafeBytes { range.overlaps(KeySpan(key: key, rangeEnd: $0)) }
      }
    }

    static let free = Slot(revision: .max)
  }

  private struct State {
    var slots: [Slot] = []
    var vacant: [Int] = []
    /// Counts the range compactions.
    var epoch = 0

    mutating func revoke(where isOverdue: (Slot) -> Bool) {
      for slot in slots.indices where slots[slot].isRevocable && isOverdue(slots[slot]) {
        slots[slot].isRevoked = true
      }
    }
  }

  private let state = Mutex(State())

  /// Pins `revision` and returns the slot to give back. Call it under the store's lock, or while the same read has
  /// pinned an older revision in the slot `parent`, so that compaction cannot start in between.
  func pin(_ revision: Int64, isRevocable: Bool = false, under parent: Int? = nil) -> Int {
    state.withLock { state in
      let epoch = parent.map { state.slots[$0].epoch } ?? state.epoch
      let pinned = Slot(revision: revision, epoch: epoch, isRevocable: isRevocable)
      if let slot = state.vacant.popLast() {
        state.slots[slot] = pinned
        return slot
      }
      state.slots.append(pinned)
      return state.slots.count - 1
    }
  }

  /// Like `pin`, for the keys that were deleted at `revision`.
  fileprivate func pinKeys(deletedAt revision: Int64) -> Int {
    let slot: Int = pin(revision)
    state.withLock { $0.slots[slot].borrowsKeys = true }
    return slot
  }

  /// The oldest revision whose deleted keys are borrowed; the largest number when none are. The store's lock must be held.
  var oldestBorrowed: Int64 {
    state.withLock { state in
      state.slots.reduce(Int64.max) { $1.borrowsKeys ? min($0, $1.revision) : $0 }
    }
  }

  func unpin(_ slot: Int) {
    state.withLock { state in
      precondition(state.slots[slot].revision != Slot.free.revision, "a pin was released twice")
      state.slots[slot] = .free
      state.vacant.append(slot)
    }
  }

  /// Keeps the slot's revision until `endUse`, even if the pin is revoked meanwhile. Returns false if it already is.
  func beginUse(_ slot: Int) -> Bool {
    state.withLock { state in
      guard !state.slots[slot].isRevoked else { return false }
      state.slots[slot].useCount += 1
      return true
    }
  }

  func endUse(_ slot: Int) {
    state.withLock { $0.slots[slot].useCount -= 1 }
  }

  fileprivate func narrow(_ slot: Int, to key: [UInt8], _ rangeEnd: [UInt8]) {
    state.withLock { $0.slots[slot].keys = (key, rangeEnd) }
  }

  func isRevoked(_ slot: Int) -> Bool {
    state.withLock { $0.slots[slot].isRevoked }
  }

  /// Revokes the revocable pins of revisions before `revision`.
  func revoke(before revision: Int64) {
    state.withLock { $0.revoke { $0.revision < revision } }
  }

  /// Notes a range compaction. Later reads have been checked against it, so its removal need not wait for them.
  func beginEpoch() {
    state.withLock { $0.epoch += 1 }
  }

  /// Whether a pin that is held keeps the revisions of a range compaction from being removed.
  func delays(_ range: RangeCompaction) -> Bool {
    state.withLock { state in
      let epoch = state.epoch
      return state.slots.contains { $0.isHeld && $0.delays(range, at: epoch) }
    }
  }

  /// Revokes those of them that are revocable.
  func revoke(delaying range: RangeCompaction) {
    state.withLock { state in state.revoke { [epoch = state.epoch] in $0.delays(range, at: epoch) }
    }
  }

  /// The oldest pinned revision; the largest number when none is.
  var oldest: Int64 {
    state.withLock { state in
      state.slots.reduce(Int64.max) { $1.isHeld ? min($0, $1.revision) : $0 }
    }
  }
}

/// Holds a revision until the object is released or the pin is revoked.
final class RevisionPin: Sendable {
  private let pins: PinTable
  private let slot: Int

  /// See `PinTable.pin` for when this may be called.
  init(_ revision: Int64, in pins: PinTable, under parent: Int? = nil) {
    self.pins = pins
    slot = pins.pin(revision, isRevocable: true, under: parent)
  }

  deinit {
    pins.unpin(slot)
  }

  var isRevoked: Bool { pins.isRevoked(slot) }

  /// Declares that only these keys are read, so that the compactions of other ranges neither wait for the pin nor revoke it.
  func narrow(to key: [UInt8], _ rangeEnd: [UInt8]) { pins.narrow(slot, to: key, rangeEnd) }

  /// See `PinTable.beginUse`.
  func beginUse() -> Bool { pins.beginUse(slot) }

  func endUse() { pins.endUse(slot) }
}

/// Keeps the keys of a run of tombstones in the index, until the object is released.
///
/// Only a compaction beyond a tombstone frees its key, and the pin delays that compaction. Packing does not move the key either.
final class BorrowedKeysPin {
  private let pins: PinTable
  private let slot: Int

  /// The store's lock must be held.
  init(deletedAt revision: Int64, _ pins: PinTable) {
    self.pins = pins
    slot = pins.pinKeys(deletedAt: revision)
  }

  deinit {
    pins.unpin(slot)
  }
}
