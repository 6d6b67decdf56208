import MartletMVCC

/// The unsynced watches of a hub, and the recent blocks from which they can catch up.
///
/// It alone changes a watch's flag `unsynced` and its `readyIndex`, and a stream's `unsyncedCount`.
struct CatchUpQueue {
  /// The number of watches with the flag `unsynced`.
  private(set) var unsyncedCount: Int = 0
  /// The unsynced watches whose streams are writable, in no particular order. Invariant: each is at its `readyIndex`.
  private(set) var ready: [Int32] = []
  /// Invariant: it ends at or before the hub's `delivered`.
  private(set) var recent = RecentBlocks()
  /// Whether a watch has become ready or a scan has ended since the last `takeChange`.
  private var hasChanged: Bool = false

  /// Marks a watch as lacking the events from `revision` on. It catches up only after `makeReady`.
  mutating func markUnsynced(_ slot: Int32, at revision: Int64, in table: borrowing WatchTable) {
    assert(!table[slot].flags.contains(.inTransfer), "a watch falls behind during its transfer")
    table[slot].next = revision
    table[slot].flags.subtract([.inScan, .inReplay, .future])
    guard !table[slot].flags.contains(.unsynced) else { return leaveReady(slot, in: table) }
    table[slot].flags.insert(.unsynced)
    table.stream(of: slot).unsyncedCount += 1
    unsyncedCount += 1
  }

  /// Lets an unsynced watch take part in the next replay or scan.
  mutating func makeReady(_ slot: Int32, in table: borrowing WatchTable) {
    assert(table[slot].flags.contains(.unsynced), "a synced watch is made to catch up")
    guard table[slot].readyIndex == noIndex else { return }
    table[slot].readyIndex = Int32(ready.count)
    ready.append(slot)
    hasChanged = true
    assert(ready.count <= unsyncedCount, "\(ready.count) of \(unsyncedCount) watches are ready")
  }

  /// Removes an unsynced watch that has caught up, or is about to end.
  mutating func remove(_ slot: Int32, in table: borrowing WatchTable) {
    assert(table[slot].flags.contains(.unsynced), "a synced watch leaves the queue")
    leaveReady(slot, in: table)
    table[slot].flags.subtract([.unsynced, .inScan, .inReplay])
    table.stream(of: slot).unsyncedCount -= 1
    unsyncedCount -= 1
  }

  private mutating func leaveReady(_ slot: Int32, in table: borrowing WatchTable) {
    let position: Int32 = table[slot].readyIndex
    guard position != noIndex else { return }
    assert(ready[Int(position)] == slot, "a ready watch is not at its position")
    table[slot].readyIndex = noIndex
    let last: Int32 = ready.removeLast()
    guard last != slot else { return }
    ready[Int(position)] = last
    table[last].readyIndex = position
  }

  mutating func noteEndOfScan() {
    hasChanged = true
  }

  /// Whether the ready watches may need new work since the last call.
  @inline(__always)
  mutating func takeChange() -> Bool {
    guard hasChanged else { return false }
    hasChanged = false
    return true
  }

  /// Keeps a block that was just delivered, if any watch is behind.
  @inline(__always)
  mutating func remember(_ block: EventBlock, bytesMax: Int) {
    if unsyncedCount > 0 {
      recent.append(block, bytesMax: bytesMax)
    } else {
      recent.removeAll()
    }
  }

  mutating func forgetBlocks() {
    recent.removeAll()
  }
}
