package import MartletBackupFormat
import MartletBase
package import MartletReplica
package import MartletThreads
import Synchronization

/// The state that the follower's thread shares with the rest of the member. Thread-safe.
package final class FollowerStatus: Sendable {
  package struct State: Sendable {
    /// Nil until the first base snapshot is installed.
    package var applied: StreamPosition?
    /// The end of the backup, and when it was listed.
    package var available: RestorePoint?
    package var listedAt = MonotonicTime.now
    /// Why the latest round failed.
    package var failure: String?
    /// The URL of a history that has begun after the end of the followed one.
    package var newerHistory: String?
    /// The index of the last `ClosingEntry` in the latest listing.
    var closedAt = LogIndex.zero
    var heartbeat = BackupHeartbeat()
    /// Whether the primary has raised a CORRUPT alarm after the base snapshot that the standby has loaded.
    var isSuspect = false
    /// When the follower last received anything. During a pause between rounds, the end of the pause.
    package var lastActivity = MonotonicTime.now
    /// Whether the standby has data that clients may read.
    package var isServable = false
    /// While this is set, nothing is handed to the replica.
    package var isPaused = false
    /// The numbers of the latest requested and finished rounds that read the backup to its very end.
    package var requestedDrain = 0
    package var finishedDrain = 0

    /// Describes a broken invariant; nil if there is none.
    package func findFault() -> String? {
      if isServable, applied == nil { return "a standby without data serves reads" }
      if available == nil, newerHistory != nil || closedAt > .zero {
        return "a history has ended before it was listed"
      }
      return finishedDrain <= requestedDrain ? nil : "a drain has finished before its request"
    }
  }

  private let state = Mutex(State())
  /// Begins the next round early. Closed when the member stops.
  package let wakeUps = Mailbox<Void>()

  package init() {}

  package var current: State { state.withLock { $0 } }

  package func update(_ change: (inout State) -> Void) {
    state.withLock { change(&$0) }
    assert(current.findFault() == nil, current.findFault() ?? "")
  }

  /// Throws `CancellationError` if the follower must not continue.
  func checkActive() throws {
    if wakeUps.hasClosed || current.isPaused { throw CancellationError() }
  }

  func noteActivity() {
    update { $0.lastActivity = .now }
  }
}
