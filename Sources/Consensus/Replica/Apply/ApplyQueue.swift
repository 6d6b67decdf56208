import DequeModule
import MartletBase
import MartletRaft

/// The last applied entry, and what waits to be applied after it: committed entries, or a snapshot that replaces them.
struct ApplyQueue {
  private(set) var applied: LogMark
  /// The committed entries after `applied`, and their total size.
  private(set) var entries: Deque<Entry> = []
  private(set) var byteCount = 0
  private var snapshot: ReceivedSnapshot?

  init(after applied: LogMark) {
    self.applied = applied
  }

  var isEmpty: Bool { entries.isEmpty && snapshot == nil }

  mutating func append(_ committed: [Entry]) {
    for entry in committed {
      byteCount += entry.size
      entries.append(entry)
    }
  }

  /// Removes the first `count` entries, whose total size is `bytes`, because they were applied.
  mutating func markApplied(_ count: Int, bytes: Int) {
    let last = entries[count - 1]
    applied.index = last.index
    applied.term = last.term
    entries.removeFirst(count)
    byteCount -= bytes
  }

  /// Records the result of a configuration entry. It takes effect at once, before the entry's batch is marked as applied.
  mutating func changeMembership(to confState: ConfState) {
    applied.confState = confState
  }

  /// Keeps a snapshot that Raft has accepted until the next turn installs it.
  mutating func add(_ snapshot: ReceivedSnapshot) {
    self.snapshot = snapshot
  }

  mutating func takeSnapshot(at mark: LogMark) -> ReceivedSnapshot {
    guard let snapshot = snapshot.take(), snapshot.mark == mark else {
      preconditionFailure("Raft installs a snapshot that it was not given: \(mark)")
    }
    return snapshot
  }

  /// Describes a broken invariant; nil if there is none.
  @inline(__always)
  func findFault() -> String? {
    guard let first = entries.first, let last = entries.last else {
      return byteCount == 0 ? nil : "no entry waits to be applied, but \(byteCount) bytes do"
    }
    guard first.index == applied.index + 1, last.index == applied.index + UInt64(entries.count)
    else {
      return "\(entries.count) entries from \(first.index) to \(last.index) follow \(applied.index)"
    }
    return nil
  }
}
