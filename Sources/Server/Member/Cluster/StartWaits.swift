import Logging
import MartletBase
import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica
import MartletTelemetry
import MartletThreads

/// The waits between the opening of a member's files and its first client. Each logs why the member does not serve yet.
package struct StartWaits {
  private let member: LocalMember

  /// The time between two log messages.
  private static let reportInterval: Duration = .seconds(10)
  private static let repairPollInterval: Duration = .milliseconds(5)
  private static let idlePollInterval: Duration = .milliseconds(250)
  /// How soon `untilReady` notices that the member has failed.
  private static let failureCheckInterval: Duration = .milliseconds(200)
  /// How long a single-member cluster may take to be ready.
  private static let readySecondsMax: Int = 60
  /// The election timeouts without a leader after which a restarted member opens its client port for reports.
  private static let leaderlessTimeoutsMax: Int = 5

  package init(_ member: LocalMember) {
    self.member = member
  }

  /// Throws if the member's run has failed.
  package func checkFailure() throws {
    guard let reason = member.fatal.reason else { return }
    throw member.isRemoved ? StartError.removed : .failed(reason)
  }

  /// Suspends while the rate limit delays a repair. Removing the history's file ends the delay.
  package func whileRepairIsDelayed() async throws {
    let bookkeeper: RepairBookkeeper = member.bookkeeper
    guard bookkeeper.record != nil else { return }
    let history = bookkeeper.history
    let delay = history.delaySeconds(now: SystemTime.wallNanoseconds / 1_000_000_000)
    let end = ContinuousClock.now + .seconds(delay)
    var nextReport = ContinuousClock.now
    while .now < end, bookkeeper.files.history.exists, member.fatal.reason == nil {
      if .now >= nextReport {
        nextReport = .now + Self.reportInterval
        member.logger.warning(
          "the repair is delayed, because this member needs repairs often; check its disk",
          metadata: [
            "repairs-in-24h": .number(history.recentCount),
            "remaining-seconds": .number(Int((end - .now).components.seconds)),
            "history": "\(bookkeeper.files.history.path)",
          ]
        )
      }
      try await Task.sleep(for: Self.idlePollInterval)
    }
  }

  /// If the member has diverged, suspends until it is stopped: an operator chooses a history while it is down.
  package func whileDiverged() async throws {
    guard let divergence = member.status.integrity.divergence else { return }
    var nextReport = ContinuousClock.now
    while true {
      try checkFailure()
      if .now >= nextReport {
        nextReport = .now + Self.reportInterval
        member.logger.error(
          "not ready: the cluster has two histories; `martletctl status` shows how to choose one",
          metadata: ["cause": "\(divergence)"]
        )
      }
      try await Task.sleep(for: Self.idlePollInterval)
    }
  }

  /// Suspends until the member has caught up and has recorded that, if it is under repair. There is no time limit.
  package func untilRepaired() async throws {
    guard let record = member.bookkeeper.record else { return }
    let start = MonotonicTime.now
    var nextReport = ContinuousClock.now + .seconds(1)
    while member.bookkeeper.isRepairRecorded {
      try checkFailure()
      if .now >= nextReport, let status = member.status.current.repair {
        nextReport = .now + Self.reportInterval
        member.logger.warning(
          "not ready: this member is being repaired",
          metadata: ["status": "\(status)", "damage": "\(record.label.detail)"]
        )
      }
      try await Task.sleep(for: Self.repairPollInterval)
    }
    member.logger.notice("the repair has finished", metadata: ["took": .took(since: start)])
  }

  /// Suspends until there is a leader, the cluster is at the minimum feature level, this member has published its name and
  /// client URLs through the log, and it has applied what the cluster had acknowledged. If it served earlier, a
  /// client's request could come back in the leader's snapshot, which has no responses, and the
  /// client would wait in vain.
  ///
  /// A single-member cluster throws `StartError.notReady` after `readySecondsMax`; a member with peers
  /// waits for them without limit. `whenLeaderless` is called repeatedly while a member with log
  /// entries has long been without a leader.
  package func untilReady(whenLeaderless: () async throws -> Void) async throws {
    let status: PublishedStatus = member.status
    let begin = ContinuousClock.now
    let leaderlessMax =
      Duration.nanoseconds(member.electionTimeoutNanoseconds) * Self.leaderlessTimeoutsMax
    var lastWarning = begin
    var lastNormal = begin
    while true {
      let isPublished = await status.wait(atMost: Self.failureCheckInterval) { [member] in
        guard status.hasLeader, status.featureLevel >= .minimum,
          let own = status.memberList[member.memberID]
        else { return false }
        // Founding members have their names from the start, so only the client URLs show that this
        // member has published itself.
        return !own.clientURLs.isEmpty
      }
      let members = status.memberList
      if members.members.count > 1 {
        if isPublished, await member.waitUntilUpToDate() { return }
        // It is normal for the founders of a cluster, whose logs are empty, to wait for each other.
        if status.hasLeader || status.current.lastIndex == .zero { lastNormal = .now }
        if .now >= lastNormal + leaderlessMax { try await whenLeaderless() }
      } else {
        if isPublished { return }
        guard .now < begin + .seconds(Self.readySecondsMax) else {
          throw StartError.notReady(seconds: Self.readySecondsMax)
        }
      }
      if .now >= lastWarning + Self.reportInterval {
        lastWarning = .now
        let obstacle: String = await obstacleToReadiness()
        member.logger.warning(
          "not ready: \(obstacle)",
          metadata: [
            "leader": "\(status.current.leader)",
            "members": "\(members.members.map { "\($0.id)" }.joined(separator: ","))",
          ]
        )
      }
      try checkFailure()
      try Task.checkCancellation()
    }
  }

  private func obstacleToReadiness() async -> String {
    guard member.status.memberList.members.count > 1 else {
      return "waiting for the first write to the log"
    }
    guard member.status.hasLeader, await member.waitUntilUpToDate(),
      member.status.featureLevel < .minimum
    else { return "waiting for other members" }
    return UpgradePath.lowLevel
  }
}
