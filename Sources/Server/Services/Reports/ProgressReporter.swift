import MartletBase
import MartletMember
import MartletPeer
import MartletProto
import MartletReplica
import MartletTelemetry

/// Reports whether a member serves clients, and what may make it slow. Thread-safe.
final class ProgressReporter: Sendable {
  private let member: LocalMember
  private let timings: RecentTimings
  private let read = RepeatedCheck()

  init(_ member: LocalMember, _ timings: RecentTimings) {
    self.member = member
    self.timings = timings
  }

  /// Waits at most `timeout` for a linearizable read.
  func report(within timeout: Duration) async -> Martletpb.ProgressReport {
    let hasRead: Bool = await read.passes(within: timeout) { [self] in
      guard await member.linearizableReadFailure() == nil else { return false }
      return await waitForLogWrites()
    }
    var report = Martletpb.ProgressReport(readiness: member.readiness.rawValue)
    report.hasRead = hasRead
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

  /// A read waits only for committed entries, and so would not notice a hung disk that prevents their commit. Returns false
  /// after a timeout.
  private func waitForLogWrites() async -> Bool {
    let begin: ReplicaStatus = member.status.current
    // The report names a log that is known to fail. A new leader may shorten the log.
    let hasEnded: @Sendable () -> Bool = { [member] in
      let current: ReplicaStatus = member.status.current
      return current.durable >= min(begin.lastIndex, current.lastIndex)
        || current.logState != .working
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
