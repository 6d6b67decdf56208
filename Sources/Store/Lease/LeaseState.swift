import MartletBase
import MartletMVCC

/// The state of a `LeaseRegistry`, which guards it with a lock and decides who may change what.
struct LeaseState {
  var slots: [LeaseRecord] = []
  private var freeSlots: [UInt32] = []
  /// For look-ups only: a dictionary's order differs from process to process, and must not affect any
  /// output.
  private var slotOf: [LeaseID: UInt32] = [:]
  /// The number of leases of each user.
  var countByOwner = UserCounts()
  let keys = KeyTable()
  var heap = LeaseHeap()
  /// Leases to be stored or removed from the store at the next flush; some may be named twice.
  var changed: [Changed] = []
  var statistics = LeaseStatistics()

  /// Whether this member leads and so decides when leases expire.
  var isPrimary = false
  /// Leader: nothing expires before this time.
  var holdUntil: UInt64 = 0
  /// Leader: the slot at which the next search for due checkpoints begins.
  var nextCheckpointSlot = 0

  struct Changed {
    var lease: LeaseID
    /// The entry that granted the lease, since several leases may have had this ID.
    var grantedAt: LogIndex
  }

  /// This many free slots are not worth removing.
  private static let freeSlotsKept: Int = 16

  var count: Int { slotOf.count }

  var memoryBytes: Int {
    slots.count * MemoryLayout<LeaseRecord>.stride + slotOf.capacity
      * MemoryLayout<(LeaseID, UInt32)>.stride + keys.memoryBytes
  }

  func slot(of lease: LeaseID) -> UInt32? { slotOf[lease] }

  subscript(slot: UInt32) -> LeaseRecord {
    _read { yield slots[Int(slot)] }
    _modify { yield &slots[Int(slot)] }
  }

  /// Adds a lease, whose ID must not be in use.
  mutating func add(_ stored: StoredLease) -> UInt32 {
    var record = LeaseRecord(stored: stored)
    record.flags = .isGranted
    let slot: UInt32
    if let free = freeSlots.popLast() {
      slot = free
      slots[Int(slot)] = record
    } else {
      slot = UInt32(slots.count)
      slots.append(record)
    }
    slotOf[stored.id] = slot
    if stored.owner != .none { countByOwner.add(1, to: stored.owner) }
    return slot
  }

  /// Removes a lease. Its keys stay in the slot, and the caller must detach them before it adds a lease.
  mutating func remove(_ slot: UInt32) {
    heap.remove(slot, &slots)
    let ended = slots[Int(slot)]
    noteChange(slot)
    slotOf[slots[Int(slot)].stored.id] = nil
    if ended.stored.owner != .none { countByOwner.add(-1, to: ended.stored.owner) }
    slots[Int(slot)].flags = []
    freeSlots.append(slot)
  }

  /// Removes the free slots once they are the majority, so that their memory can hold other data. The leases keep their order.
  /// All keys of ended leases must have been detached.
  mutating func shrinkIfSparse() {
    // The work visits every lease and key, so it waits for a number of revocations in proportion to these.
    guard freeSlots.count > count + keys.count / 16 + Self.freeSlotsKept else { return }
    var newSlots = [UInt32](repeating: LeaseRecord.none, count: slots.count)
    var kept: [LeaseRecord] = []
    kept.reserveCapacity(count)
    slotOf = Dictionary(minimumCapacity: count)
    for (slot, record) in slots.enumerated() where record.flags.contains(.isGranted) {
      newSlots[slot] = UInt32(kept.count)
      slotOf[record.stored.id] = UInt32(kept.count)
      kept.append(record)
    }
    nextCheckpointSlot = newSlots.prefix(nextCheckpointSlot).count { $0 != LeaseRecord.none }
    slots = kept
    freeSlots = []
    keys.renumberLeases(newSlots)
    heap.renumber(newSlots)
  }

  mutating func noteChange(_ slot: UInt32) {
    guard slots[Int(slot)].flags.insert(.isChanged).inserted else { return }
    let stored = slots[Int(slot)].stored
    changed.append(Changed(lease: stored.id, grantedAt: stored.grantedAt))
  }

  static let nanosecondsPerSecond: UInt64 = 1_000_000_000

  /// The expiry of a lease that has `seconds` left, in nanoseconds. The bound on the time to live
  /// prevents an overflow.
  static func expiry(seconds: Int64, from now: UInt64) -> UInt64 {
    let left = UInt64(clamping: seconds).multipliedReportingOverflow(by: nanosecondsPerSecond)
    return left.overflow ? .max : now.addingReportingOverflow(left.partialValue).partialValue
  }
}
