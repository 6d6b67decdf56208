import MartletBase
import MartletMembership
import MartletReplica
import MartletThreads
import Synchronization

/// A member's `ProgressMonitor`, for the transport that feeds it and the event loops that review it. Thread-safe.
package final class PublishedProgress: Sendable {
  /// The time between two reviews.
  package let interval: Duration
  private let monitor: Mutex<ProgressMonitor>
  private let lagging = Atomic<Bool>(false)
  private let leaderless = Atomic<Bool>(false)

  init(electionTimeout: Duration) {
    let monitor = ProgressMonitor(electionTimeoutNanoseconds: electionTimeout.wholeNanoseconds)
    interval = .nanoseconds(monitor.interval)
    self.monitor = Mutex(monitor)
  }

  package var isLagging: Bool { lagging.load(ordering: .relaxed) }
  package var isLeaderless: Bool { leaderless.load(ordering: .relaxed) }

  func note(applied: LogIndex, by peer: MemberID) {
    monitor.withLock { $0.note(applied: applied, by: peer) }
  }

  /// If the member has begun or ceased to lag, calls `changed` and returns the new state. A lock keeps these calls in order, so
  /// `changed` must not block.
  func review(
    _ seen: ProgressMonitor.Observation,
    members: MemberTable,
    changed: (_ isLagging: Bool) -> Void
  ) -> Bool? {
    monitor.withLock { monitor in
      monitor.review(
        seen,
        isVoter: { members[$0]?.isLearner == false },
        now: MonotonicTime.now.nanoseconds
      )
      leaderless.store(monitor.isLeaderless, ordering: .relaxed)
      let isLagging: Bool = monitor.isLagging
      guard lagging.exchange(isLagging, ordering: .relaxed) != isLagging else { return nil }
      changed(isLagging)
      return isLagging
    }
  }
}
