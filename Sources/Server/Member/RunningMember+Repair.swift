import Logging
import MartletBase
import MartletMemberFiles
import MartletRaft
package import MartletRepair
import MartletReplica
import MartletTelemetry
import MartletThreads

// The two ends of a repair: the stop of a member that has found damage, and the wait for its new data.
extension RunningMember {
  /// Whether the member must be stopped and started again, for example because it has found damage.
  package var mustRepair: Bool { local.status.integrity.finding != nil && !isRemoved }

  /// The input of the next start; nil unless `mustRepair`. It is complete after `stop`.
  package var diagnosis: Diagnosis? {
    guard mustRepair, let finding = local.status.integrity.finding else { return nil }
    var state = local.status.integrity.stateForRepair
    if case .damage(let damage) = finding, damage.cause == .lostEntries { state = .unknown }
    var diagnosis = Diagnosis(finding, members: bookkeeper.knownMembers, state: state)
    diagnosis.history = bookkeeper.history
    return diagnosis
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
          metadata: ["status": "\(status)", "damage": "\(record.label.detail)"]
        )
      }
      try await Task.sleep(for: Self.pollInterval)
    }
    local.logger.notice("the repair has finished", metadata: ["took": .took(since: start)])
  }

  /// If the member has diverged, suspends until it is stopped: an operator chooses a history while it is down.
  package func waitWhileDiverged() async throws {
    guard let divergence = local.status.integrity.divergence else { return }
    var nextReport = ContinuousClock.now
    while true {
      if let reason = fatal.reason { throw isRemoved ? StartError.removed : .failed(reason) }
      if .now >= nextReport {
        nextReport = .now + Self.reportInterval
        local.logger.error(
          "not ready: the cluster has two histories; `martletctl status` shows how to choose one",
          metadata: ["cause": "\(divergence)"]
        )
      }
      try await Task.sleep(for: Self.delayPollInterval)
    }
  }
}
