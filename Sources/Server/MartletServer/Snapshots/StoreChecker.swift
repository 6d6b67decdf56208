import Logging
import MartletBase
import MartletEvents
import MartletMVCC
import MartletRaft
import MartletReplica

/// Compares the contents of the members' stores by HashKV. That finds damage in a store's file before an
/// entry depends on the damaged data, while `HashChecker` finds differences that came from entries.
///
/// The leader compares at the times of its plan; with the feature gate InitialCorruptCheck a member also
/// compares before it serves. Without flags there are no comparisons, as in etcd, because each one reads the
/// whole store of every member.
final class StoreChecker: Sendable {
  /// When a leader compares the stores. A nil interval means never.
  struct Plan: Sendable {
    /// The time between comparisons.
    var interval: Duration?
    /// The time between further comparisons, which are made only if there was a compaction since the last
    /// one.
    var compactionInterval: Duration?
  }

  private let member: MemberContext
  private let comparison: StoreComparison
  private let tasks: [Task<Void, Never>]

  init(_ member: MemberContext, hasher: StoreHasher, _ plan: Plan) {
    self.member = member
    let comparison = StoreComparison(member: member, hasher: hasher)
    self.comparison = comparison
    var tasks: [Task<Void, Never>] = []
    if let interval = plan.interval {
      tasks.append(
        Task.detached {
          while await Self.wait(interval) {
            if Self.leads(member) { _ = await Self.compare(comparison) }
          }
        }
      )
    }
    if let interval = plan.compactionInterval {
      tasks.append(
        Task.detached {
          var checked = member.store.compactedRevision
          while await Self.wait(interval) {
            let compacted = member.store.compactedRevision
            guard Self.leads(member), compacted != checked else { continue }
            if await Self.compare(comparison) { checked = compacted }
          }
        }
      )
    }
    self.tasks = tasks
  }

  /// Ends all comparisons, the one under way as soon as its answers have come.
  func stop() async {
    for task in tasks { task.cancel() }
    for task in tasks { await task.value }
  }

  /// Sleeps for an interval. Returns false once the task is cancelled.
  private static func wait(_ interval: Duration) async -> Bool {
    (try? await Task.sleep(for: interval)) != nil
  }

  private static func leads(_ member: MemberContext) -> Bool {
    member.status.current.role == .leader
  }

  /// Compares the stores, logs the result, and raises the alarm for members that differ. Returns whether all
  /// members were compared.
  private static func compare(_ comparison: StoreComparison) async -> Bool {
    let finding = await comparison.run()
    guard !Task.isCancelled else { return false }
    let member = comparison.member
    logUnknown(finding, member)
    if finding.suspects.isEmpty, finding.compares(member.memberID) {
      member.logger.info(
        "the members' stores were compared and are alike",
        metadata: [
          "revision": "\(finding.revision)", "compactRevision": "\(finding.compactRevision)",
          "members": "\(finding.hashes.count)",
        ]
      )
    }
    member.raiseCorruption(of: finding.suspects, finding.report)
    return finding.unknown.isEmpty
  }

  private static func logUnknown(_ finding: StoreComparison.Finding, _ member: MemberContext) {
    for (other, cause) in finding.unknown {
      member.logger.warning(
        "a member's store could not be compared",
        metadata: ["member": "\(other)", "revision": "\(finding.revision)", "cause": "\(cause)"]
      )
    }
  }

  // MARK: Before serving

  private static let initialTriesMax = 20
  private static let initialPause = Duration.milliseconds(250)

  /// Compares this member's store with those of the others that answer, whoever leads. Throws `StartError`
  /// when it differs from what a majority has, or when stores differ and there is no majority.
  func checkBeforeServing() async throws {
    var finding = await comparison.run()
    for _ in 1..<Self.initialTriesMax
    where !finding.compares(member.memberID) && !finding.unknown.isEmpty {
      try await Task.sleep(for: Self.initialPause)
      finding = await comparison.run()
    }
    Self.logUnknown(finding, member)
    guard !finding.suspects.isEmpty else {
      if finding.compares(member.memberID) {
        member.logger.info("this member's store is as the others'")
      }
      return
    }
    let isOther = finding.isByMajority && !finding.suspects.contains(member.memberID)
    var fields = finding.report.logMetadata
    fields["meaning"] =
      isOther
      ? "another member's store differs from this one's"
      : "this member's store differs from the others'"
    member.logger.log(.otherData, fields)
    if isOther { return }
    throw StartError.failed(
      "InitialCorruptCheck: this member's store differs from the others' at revision "
        + "\(finding.revision) (\(finding.report.hashText)): remove the member, add it again, and "
        + "start it with an empty data directory"
    )
  }
}

extension StoreChecker.Plan {
  /// The plan that the flags ask for.
  init(_ source: ServerConfiguration) {
    interval = source.corruptCheckTime > .zero ? source.corruptCheckTime : nil
    let comparesCompactions = FeatureGates.isOn(
      FeatureGates.compactHashCheck,
      in: source.featureGates
    )
    compactionInterval = comparesCompactions ? source.compactHashCheckTime : nil
  }
}
