import MartletBase
import MartletMember
import MartletPeer
import MartletProto
import MartletReplica
import MartletTelemetry
import MartletThreads
import Synchronization

/// Reports whether a member serves clients, and what may make it slow. Thread-safe.
final class ProgressReporter: Sendable {
  private let member: LocalMember
  private let timings: RecentTimings
  private let work = BlockingWork()
  /// The last linearizable read counts for the reports that begin until this time. Nil if it has failed.
  private let readExpiry = Mutex<MonotonicTime?>(nil)

  /// A read that outlasts its report counts for the next ones within this time.
  private static let readAgeMax: Duration = .seconds(2)

  init(_ member: LocalMember, _ timings: RecentTimings) {
    self.member = member
    self.timings = timings
  }

  /// Waits at most `timeout` for a linearizable read.
  func report(within timeout: Duration) async -> Martletpb.ProgressReport {
    let begin: MonotonicTime = .now
    try? await work.ask("the read", within: timeout) {
      await self.read(dueAt: begin.advanced(by: timeout))
    }
    var report = Martletpb.ProgressReport(readiness: member.readiness.rawValue)
    report.hasRead = readExpiry.withLock { $0 }.map { $0 >= begin } ?? false
    report.syncs = Martletpb.Timings(timings.syncs)
    report.schedulingDelays = Martletpb.Timings(timings.schedulingDelays)
    report.timeouts = timings.timeoutCount
    report.links = member.others.map { peer in
      var link = Martletpb.LinkReport(memberID: peer.rawValue)
      link.roundTrips = member.peers.recentRoundTrips(to: peer).map { Martletpb.Timings($0) }
      link.failure = member.peers.contact(with: peer)?.failure?.reason ?? ""
      return link
    }
    return report
  }

  private func read(dueAt deadline: MonotonicTime) async {
    var hasSucceeded: Bool = await member.linearizableReadFailure() == nil
    if hasSucceeded { hasSucceeded = await waitForWritesOfOnlyVoter() }
    let end: MonotonicTime = .now
    let expiry: MonotonicTime = end < deadline ? end : end.advanced(by: Self.readAgeMax)
    readExpiry.withLock { $0 = hasSucceeded ? expiry : nil }
  }

  /// Its read waits for no write in flight, and so would not notice a hung disk. Returns false after a timeout.
  private func waitForWritesOfOnlyVoter() async -> Bool {
    let begin: ReplicaStatus = member.status.current
    guard begin.readsAreLocal else { return true }
    // The report names a log that is known to fail.
    let hasEnded: @Sendable () -> Bool = { [member] in
      let current: ReplicaStatus = member.status.current
      return current.applied >= begin.lastIndex || current.logState != .working
    }
    await member.wait(nanoseconds: member.proposalTimeoutNanoseconds, until: hasEnded)
    return hasEnded()
  }
}

extension Martletpb.Timings {
  fileprivate init(_ summary: RecentDurations.Summary) {
    self.init(
      count: summary.count,
      totalMicroseconds: summary.totalNanoseconds / 1000,
      maxMicroseconds: summary.maxNanoseconds / 1000,
      slowCount: summary.slowCount,
      slowMicroseconds: summary.slowNanoseconds / 1000
    )
  }
}
