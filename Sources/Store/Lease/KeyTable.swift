import Glibc
import MartletMVCC

/// The keys that are attached to leases: a hash table from key to lease, whose entries also form a
/// linked list for each lease. It takes about 40 bytes for each key, and the key itself, and shrinks when keys are detached.
///
/// Hashes are seeded per process, so that clients cannot choose keys that collide; no output depends on
/// the order in here.
final class KeyTable {
  static let none = UInt32.max

  private struct Entry {
    var bytes: UnsafeMutableRawPointer?
    var length: UInt32
    var hash: UInt32
    /// The slot of the lease.
    var lease: UInt32
    /// Neighbours in the lease's list.
    var next: UInt32
    var previous: UInt32
  }

  private static let capacityMin: Int = 16

  /// Invariant: the first `count` are in use, because the last entry fills the place of a removed one. It is no array, because
  /// that cannot shrink without a copy, for which a full member has no memory.
  private var entries = UnsafeMutableBufferPointer<Entry>(start: nil, count: 0)
  /// Open addressing with linear probing: positions in `entries`, or `none`.
  private var buckets = [UInt32](repeating: KeyTable.none, count: KeyTable.capacityMin)
  private(set) var count = 0
  /// The sum of the keys' lengths.
  private var keyBytes: Int = 0

  /// malloc's header and padding, on average.
  private static let allocationOverheadBytes: Int = 16

  var memoryBytes: Int {
    keyBytes + count * Self.allocationOverheadBytes + entries.count * MemoryLayout<Entry>.stride
      + buckets.count * MemoryLayout<UInt32>.stride
  }

  /// The part of `memoryBytes` that only further keys can use.
  var spareBytes: Int {
    (entries.count - count) * MemoryLayout<Entry>.stride
      + max(0, buckets.count - 3 * count) * MemoryLayout<UInt32>.stride
  }

  deinit {
    for entry in entries.prefix(count) { free(entry.bytes) }
    free(entries.baseAddress)
  }

  private static func hash(_ key: UnsafeRawBufferPointer) -> UInt32 {
    var hasher = Hasher()
    hasher.combine(bytes: key)
    return UInt32(truncatingIfNeeded: hasher.finalize())
  }

  private func bucket(_ hash: UInt32) -> Int { Int(hash) & (buckets.count - 1) }

  private func bytes(_ entry: Entry) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(start: entry.bytes, count: Int(entry.length))
  }

  private func findBucket(_ key: UnsafeRawBufferPointer, _ hash: UInt32) -> Int? {
    var position = bucket(hash)
    while buckets[position] != Self.none {
      let entry = entries[Int(buckets[position])]
      if entry.hash == hash, compareKeys(bytes(entry), key) == 0 { return position }
      position = (position + 1) & (buckets.count - 1)
    }
    return nil
  }

  /// The slot of the lease to which `key` is attached.
  func lease(of key: UnsafeRawBufferPointer) -> UInt32? {
    findBucket(key, Self.hash(key)).map { entries[Int(buckets[$0])].lease }
  }

  /// Attaches a key to the lease in `slot`. The key must not be attached to any lease.
  func attach(_ key: UnsafeRawBufferPointer, to slot: UInt32, _ record: inout LeaseRecord) {
    let hash = Self.hash(key)
    precondition(findBucket(key, hash) == nil, "a key is attached to two leases")
    if (count + 1) * 4 > buckets.count * 3 { resizeBuckets(to: buckets.count * 2) }
    guard let memory = malloc(max(key.count, 1)) else { preconditionFailure("out of memory") }
    if let start = key.baseAddress { memory.copyMemory(from: start, byteCount: key.count) }
    let entry = Entry(
      bytes: memory,
      length: UInt32(key.count),
      hash: hash,
      lease: slot,
      next: record.firstKey,
      previous: Self.none
    )
    if count == entries.count { resizeEntries() }
    let index = UInt32(count)
    entries.initializeElement(at: count, to: entry)
    if record.firstKey != Self.none { entries[Int(record.firstKey)].previous = index }
    record.firstKey = index
    record.keyCount += 1
    insertBucket(index, hash)
    count += 1
    keyBytes += key.count
  }

  /// Makes the capacity a quarter larger than `count`.
  private func resizeEntries() {
    let capacity: Int = count + count / 4 + Self.capacityMin
    guard let memory = realloc(entries.baseAddress, capacity * MemoryLayout<Entry>.stride) else {
      preconditionFailure("out of memory")
    }
    entries = .init(start: memory.bindMemory(to: Entry.self, capacity: capacity), count: capacity)
  }

  private func insertBucket(_ index: UInt32, _ hash: UInt32) {
    var position = bucket(hash)
    while buckets[position] != Self.none { position = (position + 1) & (buckets.count - 1) }
    buckets[position] = index
  }

  private func resizeBuckets(to size: Int) {
    // Freed first, so that both tables are never in memory together.
    buckets = []
    buckets = [UInt32](repeating: Self.none, count: size)
    for index in 0..<count { insertBucket(UInt32(index), entries[index].hash) }
  }

  /// Detaches a key from its lease. Does nothing for a key without a lease.
  func detach(_ key: UnsafeRawBufferPointer, _ records: inout [LeaseRecord]) {
    guard let position = findBucket(key, Self.hash(key)) else { return }
    let index = buckets[position]
    let entry = entries[Int(index)]
    if entry.previous != Self.none {
      entries[Int(entry.previous)].next = entry.next
    } else {
      records[Int(entry.lease)].firstKey = entry.next
    }
    if entry.next != Self.none { entries[Int(entry.next)].previous = entry.previous }
    records[Int(entry.lease)].keyCount -= 1
    free(entry.bytes)
    if let moved = remove(index, at: position), moved.previous == Self.none {
      records[Int(moved.lease)].firstKey = index
    }
  }

  /// Removes an entry that no list refers to any more, and whose bucket is at `position`. The caller owns the key's memory.
  ///
  /// Returns the entry that has moved to `index`, if any. If that is the first of its list, the caller must update the list's head.
  private func remove(_ index: UInt32, at position: Int) -> Entry? {
    keyBytes -= Int(entries[Int(index)].length)
    removeBucket(at: position)
    count -= 1
    let moved: Entry? = index == count ? nil : entries[count]
    if let moved {
      entries[Int(index)] = moved
      if moved.previous != Self.none { entries[Int(moved.previous)].next = index }
      if moved.next != Self.none { entries[Int(moved.next)].previous = index }
      var place: Int = bucket(moved.hash)
      while buckets[place] != count { place = (place + 1) & (buckets.count - 1) }
      buckets[place] = index
    }
    if entries.count > count + count / 2 + 4 * Self.capacityMin { resizeEntries() }
    if buckets.count > 5 * (count + Self.capacityMin) { resizeBuckets(to: buckets.count / 2) }
    return moved
  }

  /// Empties a bucket, and closes the gap in its run of buckets.
  private func removeBucket(at position: Int) {
    let mask = buckets.count - 1
    var gap = position
    var next = (gap + 1) & mask
    while buckets[next] != Self.none {
      let home = bucket(entries[Int(buckets[next])].hash)
      if (next - home) & mask >= (next - gap) & mask {
        buckets[gap] = buckets[next]
        gap = next
      }
      next = (next + 1) & mask
    }
    buckets[gap] = Self.none
  }

  /// Removes at most `countMax` keys of a lease that has ended, and adds their memory to `keys`. `first` is the head of its list.
  func detach(
    from first: inout UInt32,
    countMax: Int,
    into keys: LeaseKeys,
    _ records: inout [LeaseRecord]
  ) {
    for _ in 0..<countMax {
      let index: UInt32 = first
      guard index != Self.none else { return }
      let entry: Entry = entries[Int(index)]
      guard let position = findBucket(bytes(entry), entry.hash) else {
        preconditionFailure("a lease's key is not in the table")
      }
      keys.adopt(bytes(entry))
      first = entry.next
      if first != Self.none { entries[Int(first)].previous = Self.none }
      guard let moved = remove(index, at: position), moved.previous == Self.none else { continue }
      if moved.lease == entry.lease {
        first = index
      } else {
        records[Int(moved.lease)].firstKey = index
      }
    }
  }

  /// Follows the leases to their new slots, which `slots` has for each old one.
  func renumberLeases(_ slots: [UInt32]) {
    for index in 0..<count { entries[index].lease = slots[Int(entries[index].lease)] }
  }

  /// Whether `body` accepts the keys of a lease from the entry `next` on, of which it gets at most `countMax`. Advances
  /// `next`, which is `none` at the end.
  func allSatisfy(
    from next: inout UInt32,
    countMax: Int,
    _ body: (UnsafeRawBufferPointer) -> Bool
  ) -> Bool {
    var visitedCount: Int = 0
    while next != Self.none, visitedCount < countMax {
      assert(next < count, "a list leads to a removed entry")
      let entry: Entry = entries[Int(next)]
      next = entry.next
      visitedCount += 1
      guard body(bytes(entry)) else { return false }
    }
    return true
  }

  /// Copies of a lease's keys, in no particular order.
  func keys(of record: LeaseRecord) -> [[UInt8]] {
    var keys: [[UInt8]] = []
    keys.reserveCapacity(Int(record.keyCount))
    var next = record.firstKey
    _ = allSatisfy(from: &next, countMax: .max) { key in
      keys.append(Array(key))
      return true
    }
    return keys
  }
}
