package import MartletBase
import MartletInjection
package import MartletRaft

/// Decides whether a member keeps up with its cluster. It compares applied indexes, so the cause of a delay does not matter.
///
/// A member lags only behind a voter that it still hears from. The most advanced member therefore never lags, and neither does a
/// single one or a cluster that is slow everywhere. The owner runs it beside the replica, whose thread may be what hangs.
/// Times are in nanoseconds.
package struct ProgressMonitor: Sendable {
  package struct Observation: Sendable {
    package var applied: LogIndex
    package var hasLeader: Bool
    /// Whether the last write to the log has returned an error, so that waiting is pointless.
    package var hasLogFailed: Bool

    package init(applied: LogIndex, hasLeader: Bool, hasLogFailed: Bool) {
      self.applied = applied
      self.hasLeader = hasLeader
      self.hasLogFailed = hasLogFailed
    }
  }

  /// An index that a voter has reported, and the time since then.
  private struct Target {
    let index: LogIndex
    var age: UInt64 = 0
  }

  /// It is no multiple of a cgroup's period, so the lateness of a review is a fair sample of throttling.
  private static let intervalMax: UInt64 = 430_000_000
  /// The delay that is tolerated beyond an election timeout. It is well below the timeout of a write, which has five seconds.
  private static let graceNanoseconds: UInt64 = 3_000_000_000
  private static let peersMax: Int = 256

  /// The time between two reviews.
  package let interval: UInt64
  private let electionTimeout: UInt64
  private let patience: UInt64

  /// Whether the member has been behind a voter for too long, and has not caught up since.
  package private(set) var isLagging: Bool = false
  private var target: Target?
  /// The highest index that each peer has reported since the last review.
  private var reports: [(peer: MemberID, applied: LogIndex)] = []
  private var silence: UInt64 = 0
  /// Nil while there is a leader.
  private var leaderlessTime: UInt64?
  private var lastReview: UInt64?

  package init(electionTimeoutNanoseconds: UInt64) {
    electionTimeout = electionTimeoutNanoseconds
    interval = min(electionTimeoutNanoseconds, Self.intervalMax)
    patience = Self.graceNanoseconds + electionTimeoutNanoseconds
  }

  /// Whether there has been no leader for longer than an election takes. As in etcd, streams that require one end then.
  package var isLeaderless: Bool { leaderlessTime.map { $0 >= 2 * electionTimeout } ?? false }

  /// Notes the index that a peer says it has applied.
  package mutating func note(applied: LogIndex, by peer: MemberID) {
    if let place = reports.firstIndex(where: { $0.peer == peer }) {
      reports[place].applied = max(reports[place].applied, applied)
    } else if reports.count < Self.peersMax {
      reports.append((peer, applied))
    }
  }

  /// Call it every `interval`. Further calls in between do nothing.
  package mutating func review(_ seen: Observation, isVoter: (MemberID) -> Bool, now: UInt64) {
    let elapsed: UInt64 = lastReview.map { max(now, $0) - $0 } ?? interval
    guard elapsed >= interval / 2 else { return }
    lastReview = now
    // A process that was paused gets its full time to catch up.
    let step: UInt64 = min(elapsed, 2 * interval)
    leaderlessTime = seen.hasLeader ? nil : leaderlessTime.map { $0 + step } ?? 0
    target?.age += step
    let reported: LogIndex? = reports.filter { isVoter($0.peer) }.map(\.applied).max()
    reports.removeAll(keepingCapacity: true)
    if let reported {
      silence = 0
      compare(seen, with: reported)
    } else {
      silence += step
      guard silence >= 2 * patience else { return }
      // There is nowhere to send the clients.
      target = nil
      isLagging = false
    }
  }

  private mutating func compare(_ seen: Observation, with reported: LogIndex) {
    guard seen.applied < reported else {
      target = nil
      isLagging = false
      return
    }
    if let reached = target, reached.index <= seen.applied {
      // A lower bar for the return, so that a member near the limit does not alternate.
      if reached.age <= patience / 3 { isLagging = false }
      target = nil
    }
    // The peer that has set the target may be gone, or may have lied.
    let next = Target(index: min(target?.index ?? reported, reported), age: target?.age ?? 0)
    target = next
    if next.age >= patience || seen.hasLogFailed { isLagging = !InjectedBug.lagUnnoticed.isOn }
  }
}

extension RaftMessage {
  /// The sender's applied index, if the message has it.
  package var senderApplied: LogIndex? {
    (kind == .heartbeat || kind == .heartbeatResp) && index > .zero ? index : nil
  }
}
