import Glibc
import MartletMVCC

/// The keys that are attached to leases: a hash table from key to lease, whose entries also form a
/// search tree for each lease. It takes about 40 bytes for each key, and the key itself, and shrinks when keys are detached.
///
/// Hashes are seeded per process, so that clients cannot choose keys that collide; no output depends on
/// the order of the buckets or on the shape of a tree.
final class KeyTable {
  static let none = UInt32.max

  private static let capacityMin: Int = 16

  /// Invariant: the first `count` are in use, because the last entry fills the place of a removed one. It is no array, because
  /// that cannot shrink without a copy, for which a full member has no memory.
  private var entries = UnsafeMutableBufferPointer<KeyNode>(start: nil, count: 0)
  /// Open addressing with linear probing: positions in `entries`, or `none`.
  private var buckets = [UInt32](repeating: KeyTable.none, count: KeyTable.capacityMin)
  private(set) var count = 0
  /// The sum of the keys' lengths.
  private var keyBytes: Int = 0

  /// malloc's header and padding, on average.
  private static let allocationOverheadBytes: Int = 16

  var memoryBytes: Int {
    keyBytes + count * Self.allocationOverheadBytes + entries.count * MemoryLayout<KeyNode>.stride
      + buckets.count * MemoryLayout<UInt32>.stride
  }

  /// The part of `memoryBytes` that only further keys can use.
  var spareBytes: Int {
    (entries.count - count) * MemoryLayout<KeyNode>.stride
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

  var trees: KeyTrees { KeyTrees(nodes: entries) }

  private func findBucket(_ key: UnsafeRawBufferPointer, _ hash: UInt32) -> Int? {
    var position = bucket(hash)
    while buckets[position] != Self.none {
      let entry = entries[Int(buckets[position])]
      if entry.hash == hash, compareKeys(entry.key, key) == 0 { return position }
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
    let entry = KeyNode(bytes: memory, length: UInt32(key.count), hash: hash, lease: slot)
    if count == entries.count { resizeEntries() }
    let index = UInt32(count)
    entries.initializeElement(at: count, to: entry)
    trees.link(index, root: &record.rootKey)
    record.keyCount += 1
    insertBucket(index, hash)
    count += 1
    keyBytes += key.count
  }

  /// Makes the capacity a quarter larger than `count`.
  private func resizeEntries() {
    let capacity: Int = count + count / 4 + Self.capacityMin
    guard let memory = realloc(entries.baseAddress, capacity * MemoryLayout<KeyNode>.stride) else {
      preconditionFailure("out of memory")
    }
    entries = .init(start: memory.bindMemory(to: KeyNode.self, capacity: capacity), count: capacity)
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
    free(remove(at: position, &records).bytes)
  }

  /// Detaches at most `countMax` keys of the lease in `slot`, the least first, and adds their memory to `keys`.
  func detach(
    from slot: UInt32,
    countMax: Int,
    into keys: LeaseKeys,
    _ records: inout [LeaseRecord]
  ) {
    for _ in 0..<min(countMax, Int(records[Int(slot)].keyCount)) {
      let index: UInt32 = trees.first(under: records[Int(slot)].rootKey)
      keys.adopt(remove(at: bucket(ofEntry: index), &records).key)
    }
  }

  private func bucket(ofEntry index: UInt32) -> Int {
    var position: Int = bucket(entries[Int(index)].hash)
    while buckets[position] != index { position = (position + 1) & (buckets.count - 1) }
    return position
  }

  /// Removes the entry whose bucket is at `position`, and returns it. The caller owns the key's memory.
  private func remove(at position: Int, _ records: inout [LeaseRecord]) -> KeyNode {
    let index: UInt32 = buckets[position]
    let removed: KeyNode = entries[Int(index)]
    trees.unlink(index, root: &records[Int(removed.lease)].rootKey)
    records[Int(removed.lease)].keyCount -= 1
    keyBytes -= Int(removed.length)
    removeBucket(at: position)
    count -= 1
    if index != count {
      let last = UInt32(count)
      buckets[bucket(ofEntry: last)] = index
      trees.move(last, to: index, root: &records[Int(entries[count].lease)].rootKey)
    }
    if entries.count > count + count / 2 + 4 * Self.capacityMin { resizeEntries() }
    if buckets.count > 5 * (count + Self.capacityMin) { resizeBuckets(to: buckets.count / 2) }
    return removed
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

  /// Follows the leases to their new slots, which `slots` has for each old one.
  func renumberLeases(_ slots: [UInt32]) {
    for index in 0..<count { entries[index].lease = slots[Int(entries[index].lease)] }
  }

  /// See `LeaseRegistry.checkKeys`.
  func check(_ record: LeaseRecord, _ judge: (UnsafeRawBufferPointer) -> KeyVerdict) -> Bool {
    var node: UInt32 = trees.first(under: record.rootKey)
    while node != Self.none {
      guard case .accepted(let end) = judge(entries[Int(node)].key) else { return false }
      guard let end else { return true }
      node = end.withUnsafeBytes { end in
        // Where permissions name single keys, the next key is beyond the end already.
        let next: UInt32 = trees.next(after: node)
        if next == Self.none || compareKeys(entries[Int(next)].key, end) >= 0 { return next }
        return trees.first(from: end, under: record.rootKey)
      }
    }
    return true
  }

  /// Whether `body` accepts all keys of a lease, which it gets in ascending order.
  func allSatisfy(_ record: LeaseRecord, _ body: (UnsafeRawBufferPointer) -> Bool) -> Bool {
    var node: UInt32 = trees.first(under: record.rootKey)
    while node != Self.none {
      guard body(entries[Int(node)].key) else { return false }
      node = trees.next(after: node)
    }
    return true
  }
}
