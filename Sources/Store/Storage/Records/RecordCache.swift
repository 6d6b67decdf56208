import MartletBase
import Synchronization

/// The content of compressed or large revisions that were read recently, so that a repeated list decompresses nothing. Thread-safe.
///
/// It evicts at random. Unlike evicting the oldest, that keeps a part of a list that is larger than the cache. Once it is full, it admits
/// only a sample: a value that is read often still gets in, and most values that are read once are not copied.
///
/// A large value would displace many others, but a response in pieces reads it once per piece. Large values therefore have a
/// separate budget, in which the oldest is evicted.
final class RecordCache: Sendable {
  final class Entry: @unchecked Sendable {
    // Safe to share: immutable.
    let value: RevisionValue

    fileprivate init(copying original: RevisionValue) {
      let bytes = UnsafeMutableRawBufferPointer.allocate(
        byteCount: original.bytes.count,
        alignment: 1
      )
      bytes.copyMemory(from: original.bytes)
      value = RevisionValue(bytes: UnsafeRawBufferPointer(bytes), tombstone: original.tombstone)
    }

    deinit { value.bytes.deallocate() }

    fileprivate var cost: Int { value.bytes.count + RecordCache.entryOverheadBytes }
  }

  private struct Table {
    var slots: [(revision: ChangeRevision, entry: Entry)] = []
    var places: [ChangeRevision: Int] = [:]
    var bytes = 0
    /// Not counted in `bytes`.
    var large: [ChangeRevision: Entry] = [:]
    var random = SeededGenerator(seed: 1)

    mutating func remove(at place: Int) {
      slots.swapAt(place, slots.count - 1)
      places[slots[place].revision] = place
      let removed = slots.removeLast()
      places[removed.revision] = nil
      bytes -= removed.entry.cost
    }
  }

  /// The large values of all shards, the oldest first. Some may have been removed.
  private struct LargeValues {
    var order: [(revision: ChangeRevision, cost: Int)] = []
    var bytes = 0
  }

  private final class Shard: Sendable {
    let table = Mutex(Table())
  }

  private static let shardCount = 16
  private static let entryOverheadBytes = 160
  /// A longer value is a large one.
  static let smallBytesMax = 128 << 10

  /// A full cache admits one value in this many.
  private static let admissionInterval = 8

  private let shards = (0..<shardCount).map { _ in Shard() }
  private let shardBytesMax: Int
  /// Locked before a shard.
  private let large = Mutex(LargeValues())
  private let largeBytesMax: Int
  /// Spares a store without compressed records the lookups.
  private let isUsed = Atomic<Bool>(false)

  init(bytesMax: Int) {
    shardBytesMax = bytesMax / Self.shardCount
    largeBytesMax = bytesMax / 2
  }

  var byteCount: Int {
    shards.reduce(large.withLock { $0.bytes }) { sum, shard in
      sum + shard.table.withLock { $0.bytes }
    }
  }

  @inline(__always)
  func entry(of revision: ChangeRevision) -> Entry? {
    guard isUsed.load(ordering: .relaxed) else { return nil }
    return shard(of: revision).table.withLock { table in
      table.places[revision].map { table.slots[$0].entry } ?? table.large[revision]
    }
  }

  /// A value that is known to be read again is admitted also when the cache is full. A large one is admitted only then.
  func insert(_ value: RevisionValue, of revision: ChangeRevision, isReadAgain: Bool) {
    if value.bytes.count > Self.smallBytesMax {
      if isReadAgain { insertLarge(value, of: revision) }
      return
    }
    guard value.bytes.count <= shardBytesMax / 2 else { return }
    let isAdmitted =
      isReadAgain
      || shard(of: revision).table.withLock { table in
        table.bytes + value.bytes.count + Self.entryOverheadBytes <= shardBytesMax
          || Int.random(in: 0..<Self.admissionInterval, using: &table.random) == 0
      }
    guard isAdmitted else { return }
    let entry = Entry(copying: value)
    isUsed.store(true, ordering: .relaxed)
    shard(of: revision).table.withLock { table in
      guard table.places[revision] == nil else { return }
      while table.bytes + entry.cost > shardBytesMax, !table.slots.isEmpty {
        table.remove(at: Int.random(in: table.slots.indices, using: &table.random))
      }
      table.places[revision] = table.slots.count
      table.slots.append((revision, entry))
      table.bytes += entry.cost
    }
  }

  private func insertLarge(_ value: RevisionValue, of revision: ChangeRevision) {
    guard value.bytes.count + Self.entryOverheadBytes <= largeBytesMax else { return }
    let entry = Entry(copying: value)
    isUsed.store(true, ordering: .relaxed)
    large.withLock { large in
      guard self.entry(of: revision) == nil else { return }
      while large.bytes + entry.cost > largeBytesMax {
        let oldest = large.order.removeFirst()
        large.bytes -= oldest.cost
        remove(oldest.revision)
      }
      large.order.append((revision, entry.cost))
      large.bytes += entry.cost
      shard(of: revision).table.withLock { $0.large[revision] = entry }
    }
  }

  func remove(_ revision: ChangeRevision) {
    guard isUsed.load(ordering: .relaxed) else { return }
    shard(of: revision).table.withLock { table in
      if let place = table.places[revision] { table.remove(at: place) }
      if !table.large.isEmpty { table.large[revision] = nil }
    }
  }

  @inline(__always)
  private func shard(of revision: ChangeRevision) -> Shard {
    let mixed = UInt64(truncatingIfNeeded: revision.main &+ revision.sub) &* 0x9e37_79b9_7f4a_7c15
    return shards[Int(mixed >> 32) % Self.shardCount]
  }
}
