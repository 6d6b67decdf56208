import Logging
import MartletBase
import MartletEvents
import MartletMVCC
import MartletRaft
import MartletReplica
import MartletThreads

/// Compares the contents of the members' stores by HashKV. That finds damage in a store's file before an
/// entry depends on the damaged data, while `HashChecker` finds differences that came from entries.
///
/// The leader compares at the intervals that the flags give; with the feature gate InitialCorruptCheck a member also
/// compares before it serves. Without flags there are no comparisons, as in etcd, because each one reads the
/// whole store of every member.
package struct StoreChecker: Sendable {
  private let member: LocalMember
  private let comparison: StoreComparison

  package init(_ member: LocalMember, hasher: StoreHasher) {
    self.member = member
    comparison = StoreComparison(member: member, hasher: hasher)
  }

  /// Compares the stores at every interval while this member is the leader, until the task is cancelled.
  package func run(every interval: Duration) async {
    while await Task.pause(for: interval) {
      if isLeader { _ = await compare() }
    }
  }

  /// Does the same, but only when there was a compaction since the last complete comparison.
  package func runAfterCompactions(every interval: Duration) async {
    let store = comparison.hasher.store
    var checked = store.compactedRevision
    while await Task.pause(for: interval) {
      let compacted = store.compactedRevision
      if isLeader, compacted != checked, await compare() { checked = compacted }
    }
  }

  private var isLeader: Bool { member.status.current.role == .leader }

  /// Compares the stores, logs the result, and raises the alarm for members that differ. Returns whether all
  /// members were compared.
  private func compare() async -> Bool {
    let finding = await comparison.run()
    guard !Task.isCancelled else { return false }
    logUnknown(finding)
    if finding.suspects.isEmpty, finding.compares(member.memberID) {
      member.logger.info(
        "the members' stores match",
        metadata: [
          "revision": "\(finding.revision)", "compactRevision": "\(finding.compactRevision)",
          "members": "\(finding.hashes.count)",
        ]
      )
    }
    member.raiseCorruption(of: finding.suspects, finding.report)
    return finding.unknown.isEmpty
  }

  private func logUnknown(_ finding: StoreComparison.Finding) {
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
  package func checkBeforeServing() async throws {
    var finding = await comparison.run()
    for _ in 1..<Self.initialTriesMax
    where !finding.compares(member.memberID) && !finding.unknown.isEmpty {
      try await Task.sleep(for: Self.initialPause)
      finding = await comparison.run()
    }
    logUnknown(finding)
    guard !finding.suspects.isEmpty else {
      if finding.compares(member.memberID) {
        member.logger.info("this member's store matches the other members'")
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
    if finding.isByMajority { member.status.integrity.report(Damage(.minority)) }
    throw StartError.failed(
      "InitialCorruptCheck: this member's store differs from the others' at revision "
        + "\(finding.revision) (\(finding.report.hashText)): remove the member, add it again, and "
        + "start it with an empty data directory"
    )
  }
}
