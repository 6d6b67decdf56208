import Logging
import MartletBase
import MartletRaft
import MartletReplica
import MartletTelemetry
import MartletThreads

// The two ends of a repair: the stop of a member that has found damage, and the wait for its new data.
extension RunningMember {
  /// Whether the member has found damage, and must be stopped and started again.
  package var mustRepair: Bool { local.status.integrity.damage != nil && !isRemoved }

  /// The input of the next start; nil unless `mustRepair`. It is complete after `stop`.
  package var diagnosis: Diagnosis? {
    guard mustRepair, let damage = local.status.integrity.damage else { return nil }
    let state = damage.cause == .lostEntries ? .unknown : local.status.integrity.stateForRepair
    return Diagnosis(damage: damage, members: bookkeeper.knownMembers, state: state)
  }

  /// The time between two log messages about a repair that waits.
  private static let reportInterval = Duration.seconds(10)
  private static let pollInterval = Duration.milliseconds(5)
  private static let delayPollInterval = Duration.milliseconds(250)

  /// Suspends while the rate limit delays a repair. Removing the history's file ends the delay.
  func waitForRepairDelay() async throws {
    guard bookkeeper.record != nil else { return }
    let history = bookkeeper.history
    let delay = history.delaySeconds(now: SystemTime.wallNanoseconds / 1_000_000_000)
    let end = ContinuousClock.now + .seconds(delay)
    var nextReport = ContinuousClock.now
    while .now < end, bookkeeper.files.history.exists, fatal.reason == nil {
      if .now >= nextReport {
        nextReport = .now + Self.reportInterval
        local.logger.warning(
          "the repair is delayed, because this member needs repairs often; check its disk",
          metadata: [
            "repairs-in-24h": .number(history.recentCount),
            "remaining-seconds": .number(Int((end - .now).components.seconds)),
            "history": "\(bookkeeper.files.history.path)",
          ]
        )
      }
      try await Task.sleep(for: Self.delayPollInterval)
    }
  }

  /// Suspends until the member has caught up and has recorded that, if it is under repair. There is no time limit.
  package func waitForRepair() async throws {
    guard let record = bookkeeper.record else { return }
    let start = MonotonicTime.now
    var nextReport = ContinuousClock.now + .seconds(1)
    while bookkeeper.isRepairRecorded {
      if let reason = fatal.reason { throw isRemoved ? StartError.removed : .failed(reason) }
      if .now >= nextReport, let status = local.status.current.repair {
        nextReport = .now + Self.reportInterval
        local.logger.warning(
          "not ready: this member is being repaired",
          metadata: ["status": "\(status)", "damage": "\(record.damage)"]
        )
      }
      try await Task.sleep(for: Self.pollInterval)
    }
    local.logger.notice("the repair has finished", metadata: ["took": .took(since: start)])
  }
}
