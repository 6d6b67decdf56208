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
  /// When the last linearizable read has ended, if it has succeeded.
  private let lastRead = Mutex<MonotonicTime?>(nil)

  /// A read that outlasts one report counts for the next one within this time.
  private static let readAgeMax: Duration = .seconds(2)

  init(_ member: LocalMember, _ timings: RecentTimings) {
    self.member = member
    self.timings = timings
  }

  /// Waits at most `timeout` for a linearizable read.
  func report(within timeout: Duration) async -> Martletpb.ProgressReport {
    try? await work.ask("the read", within: timeout) { await self.read() }
    var report = Martletpb.ProgressReport(readiness: member.readiness.rawValue)
    report.hasRead = lastRead.withLock { $0 }.map { $0.age < Self.readAgeMax } ?? false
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

  private func read() async {
    let hasSucceeded: Bool = await member.linearizableReadFailure() == nil
    lastRead.withLock { $0 = hasSucceeded ? .now : nil }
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
