import Synchronization

/// A long operation on a member's data, and its progress. Its creator must call `end`. Thread-safe.
package final class Activity: Sendable {
  /// The raw values are shown to users, and scripts read them.
  package enum Kind: String, Sendable {
    case backupVerification = "backup verification"
    case baseSnapshot = "base snapshot"
    case clientSnapshot = "snapshot for a client"
    case compaction = "compaction"
    case conversion = "conversion"
    case defragmentation = "defragmentation"
    case indexing = "indexing"
    case memberSnapshot = "snapshot for a member"
    case receivedSnapshot = "snapshot from the leader"
    case scrub = "scrub"
  }

  package let kind: Kind
  package let start = MonotonicTime.now
  private let work: Mutex<(done: Int, total: Int)>
  private let hasEnded = Atomic<Bool>(false)

  fileprivate init(_ kind: Kind, total: Int) {
    self.kind = kind
    work = Mutex((0, total))
  }

  /// From 0 to 99, because the total is an estimate.
  package var percent: Int {
    let (done, total) = work.withLock { $0 }
    return Int(min(max(100 * Double(done) / Double(max(total, 1)), 0), 99))
  }

  fileprivate var isRunning: Bool { !hasEnded.load(ordering: .relaxed) }

  package func advance(by amount: Int) {
    work.withLock { $0.done += amount }
  }

  package func update(done: Int, of total: Int) {
    work.withLock { $0 = (done, total) }
  }

  package func end() {
    hasEnded.store(true, ordering: .relaxed)
  }
}

/// The activities that are in progress. Thread-safe.
package final class Activities: Sendable {
  private let all = Mutex<[Activity]>([])

  package init() {}

  /// `total` is the expected amount of work, in the unit that the caller passes to `advance`.
  package func begin(_ kind: Activity.Kind, total: Int = 0) -> Activity {
    let activity = Activity(kind, total: total)
    all.withLock { $0 = $0.filter(\.isRunning) + [activity] }
    return activity
  }

  /// The oldest first.
  package var running: [Activity] { all.withLock { $0.filter(\.isRunning) } }
}
