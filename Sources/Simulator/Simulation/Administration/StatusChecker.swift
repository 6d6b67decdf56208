import MartletBackupFormat
import MartletBase
import MartletHealth
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletThreads

/// Asks random members for the status of the cluster, as `martletctl status` does. The verdict must not be Healthy if the simulation
/// knows of a problem that has lasted longer than the members may need to notice it.
final class StatusChecker {
  private enum Problem: CaseIterable {
    case noQuorum
    /// The voters whose logs can be written are no quorum.
    case failingDisks
    case alarm
    /// A difference that only reading all stores can find. That takes time and a working network, and the operator
    /// chooses how often it is done. The time covers that interval, and the repetition for a busy or lagging member.
    /// Other differences get none.
    case differentStores
    case staleBackup

    var graceNanoseconds: UInt64 { self == .differentStores ? 10_000_000_000 : 0 }
  }

  private static let sampleNanoseconds: UInt64 = 100_000_000
  /// The lag of a backup that `status` tolerates beyond the upload interval, and the time to measure it.
  private static let backupLag: Duration = .seconds(10) + .seconds(1)
  /// Only wall clocks can tell the age of a write from before a restart. They jump, and also differ by their offsets and speeds.
  private static let clockError: Duration = .milliseconds(
    2 * OriginPlan.offsetMillisecondsMax + 2000
  )

  private unowned let simulation: Simulation
  /// The true time since which each present problem exists.
  private var problems: [Problem: UInt64] = [:]
  /// The revisions that the cluster has had, with their true times.
  private var revisions: [(time: UInt64, revision: Revision)] = []
  /// How far the backup has reached at the last look.
  private var reached: (history: HistoryID, revision: Revision)?

  init(_ simulation: Simulation) {
    self.simulation = simulation
  }

  func scheduleSample() {
    simulation.later(Self.sampleNanoseconds) { [unowned self] in
      // After a fork, the oracle does not know all members.
      guard simulation.counts[.forks] == 0 else { return }
      scheduleSample()
      for member in simulation.nodes.compactMap(\.member) where !member.node.isPaused {
        member.archiver?.revisions.append((simulation.now, member.store.currentRevision))
      }
      if simulation.leader?.isPaused != true, let newest = simulation.oracle.revisions.last {
        revisions.append((simulation.now, Revision(newest)))
      }
      sample()
      guard simulation.random.oneIn(10) else { return }
      try simulation.randomMember()?.start { [unowned self] in await ask($0) }
    }
  }

  func sample() {
    let ids: [MemberID] = simulation.oracle.membership.voters
    let voters: [SimulatedNode] = simulation.nodes.filter { ids.contains($0.id) }
    for problem in Problem.allCases {
      problems[problem] = exists(problem, among: voters) ? problems[problem] ?? simulation.now : nil
    }
  }

  private func exists(_ problem: Problem, among voters: [SimulatedNode]) -> Bool {
    switch problem {
    case .noQuorum: return voters.count { $0.member?.isServing == true } <= voters.count / 2
    case .failingDisks: return voters.count { $0.member?.isStalled == false } <= voters.count / 2
    case .alarm: return !simulation.oracle.corrupt.isEmpty
    case .differentStores:
      return simulation.counts[.wrongMembers] > 0 && !simulation.isFaulty
        && Set(voters.filter(\.hasData).map(\.variant)).count > 1
    case .staleBackup: return isBackupStale
    }
  }

  /// An object that the target has stored and then lost counts as present: the loss may follow the last read, however recent that is.
  private var isBackupStale: Bool {
    guard let backup = simulation.backup,
      let leader = simulation.leader?.member, let history = leader.machine.tables.history,
      let archiver = leader.archiver
    else { return false }
    let lag: Duration = Self.backupLag + backup.plan.uploadInterval
    let due: Revision = max(
      newest(of: archiver.revisions, olderThan: lag),
      newest(of: revisions, olderThan: lag + Self.clockError)
    )
    guard due > Revision(0) else { return false }
    if let reached, reached.history == history, reached.revision >= due { return false }
    let catalog = BackupCatalog(
      history,
      objects: backup.bucket.stored.filter { $0.history == history }
    )
    let latest: Revision = catalog.latest?.revision ?? Revision(0)
    reached = (history, latest)
    return latest < due
  }

  /// A leader takes samples less often than this checker, so it may see the last entries before a pause only afterwards.
  private func newest(
    of samples: [(time: UInt64, revision: Revision)],
    olderThan age: Duration
  ) -> Revision {
    let nanoseconds: UInt64 = age.wholeNanoseconds
    let overdue: Int = samples.lastIndex { $0.time + nanoseconds <= simulation.now } ?? 0
    return overdue >= 3 ? samples[overdue - 3].revision : Revision(0)
  }

  /// What the entries have made of each member's data; nil for a member that has none.
  private var data: [MemberID: Variant?] {
    Dictionary(
      uniqueKeysWithValues: simulation.memberNodes.map {
        ($0.id, $0.hasData ? $0.variant.ofEntries : nil)
      }
    )
  }

  /// A problem that has lasted for the whole of a request, which began when the members had the data `before`.
  private func lastingProblem(since begin: UInt64, _ before: [MemberID: Variant?]) -> String? {
    sample()
    let lasting = Set(data.filter { before[$0.key] == .some($0.value) }.values)
    if lasting.count > 1 { return "a member with \(lasting.contains(nil) ? "no" : "other") data" }
    let voters: [MemberID] = simulation.oracle.membership.voters
    if let lagging = simulation.nodes.first(where: {
      voters.contains($0.id) && $0.member?.laggingSince ?? .max <= begin
    }) {
      return "the lag of \(lagging.name)"
    }
    let problem: Problem? = Problem.allCases.first { problem in
      problems[problem].map { $0 + problem.graceNanoseconds <= begin } ?? false
    }
    return problem.map { "\($0)" }
  }

  private func ask(_ host: SimulatedHost) async {
    let begin: UInt64 = simulation.now
    var before: [MemberID: Variant?] = data
    var response = await ClusterObservation(host) { await host.observe($0) }.run()
    guard !host.member.tasks.hasEnded, simulation.counts[.forks] == 0 else { return }
    // A member can receive a snapshot, report, and lose its data again within one request.
    for observed in response.members where observed.report?.appliedIndex ?? 0 > 0 {
      let id = MemberID(observed.listed?.member?.id ?? 0)
      if before[id] == .some(nil) { before.removeValue(forKey: id) }
    }
    let problem: String? = lastingProblem(since: begin, before)
    // Without a problem, no verdict is wrong. One that is Healthy shows that the check can fail.
    guard problem != nil || simulation.counts[.healthyVerdicts] == 0 else { return }
    response.header = .init(
      clusterID: host.members.clusterID.rawValue,
      memberID: host.memberID.rawValue
    )
    let assessment = Assessment([EndpointResult("endpoint", .view(ClusterView(response)))], now: 0)
    simulation.count(assessment.health == .healthy ? .healthyVerdicts : .otherVerdicts)
    guard assessment.health == .healthy, let problem else { return }
    simulation.fail(
      .status,
      "\(host.member.node.name) says \(assessment.verdict), despite \(problem)"
    )
  }
}

extension SimulatedNode {
  fileprivate var hasData: Bool { member?.machine.status.applied ?? .zero > .zero }
}

extension SimulatedHost {
  fileprivate func observe(_ listed: Member) async -> Martletpb.ObservedMember {
    let deadline: UInt64 = now + ClusterObservation.timeoutNanoseconds
    var report: Martletpb.MemberReport?
    if listed.id == memberID {
      report = await member.report()
    } else {
      report = await call(listed.id) {
        now >= deadline
      } handle: { peer, respond in
        peer.tasks.start { respond(await peer.report()) }
      }
    }
    var observed = Martletpb.ObservedMember(listed: .init(listed), isReachable: report != nil)
    observed.report = report
    observed.version = Release.martlet
    return observed
  }
}

extension SimulatedMember {
  /// The part of `MemberReporter.report` that concerns the replica and the backup.
  fileprivate func report() async -> Martletpb.MemberReport? {
    let host = SimulatedHost(member: self)
    let sleep: @Sendable (Duration) async -> Void = {
      _ = await host.pause(nanoseconds: $0.wholeNanoseconds)
    }
    let hasRead: Bool = await withTimeout(.milliseconds(500), sleep: sleep) {
      await host.linearizableReadFailure() == nil
    }
    return await tasks.wait(orElse: nil) { resume in
      later(0) { member in
        let machine = member.machine
        let status = member.machine.status
        var report = Martletpb.MemberReport(
          leaderID: status.leader.rawValue,
          raftTerm: status.term.rawValue,
          appliedIndex: status.applied.rawValue,
          diskFreeBytes: -1
        )
        report.offeredLevel = FeatureLevel.supported.number
        report.isRepairing = member.node.repair != nil || status.condition == .stopped
        report.diskFailure = status.logState.failure ?? ""
        report.progress = .init(readiness: member.readiness.rawValue, hasRead: hasRead)
        report.mismatch = member.arbiter.report(voters: machine.confState.voters)
        report.uncomparedIDs = member.arbiter.uncompared(now: machine.now).map(\.rawValue)
        report.backup = member.archiver?.report
        resume(report)
      }
    }
  }
}
