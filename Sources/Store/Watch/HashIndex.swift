/// A hash table of places in a `Slab`, with open addressing, linear probing and 8 bytes per slot. It knows
/// only hashes: the caller compares the records at the places.
struct HashIndex {
  private struct Slot {
    var hash: UInt32 = 0
    var value = noIndex
  }

  private var slots = ContiguousArray<Slot>(repeating: Slot(), count: HashIndex.countInitial)
  private(set) var count = 0

  private static let countInitial = 16

  @inline(__always)
  private var mask: Int { slots.count - 1 }

  /// The place with this hash for which `isRight` returns true, or `noIndex` when there is none.
  @inline(__always)
  func find(_ hash: UInt32, _ isRight: (Int32) -> Bool) -> Int32 {
    slots.withUnsafeBufferPointer { slots in
      var position = Int(hash) & (slots.count - 1)
      while slots[position].value != noIndex {
        let slot = slots[position]
        if slot.hash == hash, isRight(slot.value) { return slot.value }
        position = (position + 1) & (slots.count - 1)
      }
      return noIndex
    }
  }

  /// Adds a place that is not there yet.
  mutating func insert(_ hash: UInt32, _ value: Int32) {
    if count * 4 >= slots.count * 3 { resize(slots.count * 2) }
    put(Slot(hash: hash, value: value))
    count += 1
  }

  private mutating func put(_ slot: Slot) {
    var position = Int(slot.hash) & mask
    while slots[position].value != noIndex { position = (position + 1) & mask }
    slots[position] = slot
  }

  /// Removes a place that is there.
  mutating func remove(_ hash: UInt32, _ value: Int32) {
    var hole = Int(hash) & mask
    while slots[hole].value != value { hole = (hole + 1) & mask }
    count -= 1
    // Move up each later slot that a search could not reach across the hole.
    var position = (hole + 1) & mask
    while slots[position].value != noIndex {
      let home = Int(slots[position].hash) & mask
      if (position - home) & mask >= (position - hole) & mask {
        slots[hole] = slots[position]
        hole = position
      }
      position = (position + 1) & mask
    }
    slots[hole] = Slot()
    if slots.count > Self.countInitial, count * 8 < slots.count { resize(slots.count / 2) }
  }

  private mutating func resize(_ size: Int) {
    let old = slots
    slots = ContiguousArray(repeating: Slot(), count: size)
    for slot in old where slot.value != noIndex { put(slot) }
  }
}
