import Logging
import MartletBase
import MartletMVCC
import MartletProto
import MartletRaft
import MartletReplica
import MartletTelemetry
import MartletThreads
import Synchronization

/// Compares the contents of the members' stores by HashKV. That finds damage in a store's file before an
/// entry depends on the damaged data, while `HashChecker` finds differences that came from entries.
///
/// The leader compares at the intervals that the flags give; with the feature gate InitialCorruptCheck a member also
/// compares before it serves. Each comparison reads the whole store of every member, so without flags there is one only
/// after a member has received a snapshot.
package struct StoreChecker: Sendable {
  private let member: LocalMember
  private let poller: StorePoller

  private static let followUpInterval = Duration.milliseconds(500)

  package init(_ member: LocalMember, hasher: StoreHasher) {
    self.member = member
    poller = StorePoller(member: member, hasher: hasher)
  }

  /// Compares the stores at every interval while this member is the leader, until the task is cancelled.
  package func run(every interval: Duration) async {
    while await Task.pause(for: interval) {
      if isLeader { _ = await compare() }
    }
  }

  /// Does the same, but only when there was a compaction since the last complete comparison.
  package func runAfterCompactions(every interval: Duration) async {
    let store = poller.hasher.store
    var checked = store.compactedRevision
    while await Task.pause(for: interval) {
      let compacted = store.compactedRevision
      if isLeader, compacted != checked, await compare() { checked = compacted }
    }
  }

  /// Compares while a mismatch of stores is unresolved, or a copy waits for its vote. Neither needs a flag.
  package func followUp() async {
    for await _ in member.storePollSignal.changes {
      let now = MonotonicTime.now.nanoseconds
      guard member.arbiter.withLock({ $0.isStorePollDue(now: now) }) else { continue }
      _ = await compare()
      guard await Task.pause(for: Self.followUpInterval) else { return }
    }
  }

  private var isLeader: Bool { member.status.current.role == .leader }

  /// Returns whether all members were compared.
  private func compare() async -> Bool {
    let poll = await poller.poll()
    guard !Task.isCancelled else { return false }
    let isComplete = logUnknown(in: poll)
    if let own = poll.hash(of: member.memberID), poll.compared.count > 1,
      poll.members(differingFrom: own).isEmpty
    {
      var metadata = poll.report(isByMajority: true).pointMetadata
      metadata["members"] = "\(poll.compared.count)"
      member.logger.info("the members' stores match", metadata: metadata)
    }
    member.judge(poll)
    return isComplete
  }

  /// Returns whether there was nothing to log.
  private func logUnknown(in poll: HashPoll) -> Bool {
    var isComplete = true
    for ballot in poll.ballots {
      guard case .unknown(let cause) = ballot.answer else { continue }
      var metadata = poll.report(isByMajority: false).pointMetadata
      metadata["member"] = "\(ballot.member)"
      metadata["cause"] = "\(cause)"
      member.logger.warning("a member's store could not be compared", metadata: metadata)
      isComplete = false
    }
    return isComplete
  }

  // MARK: Before serving

  private static let initialTriesMax = 20
  private static let initialPause = Duration.milliseconds(250)

  /// Compares this member's store with those of the others that respond, whoever leads. Throws `StartError` unless
  /// `HashPoll.admission` lets it serve.
  package func checkBeforeServing() async throws {
    guard !member.others.isEmpty else { return }
    var poll = await poller.poll()
    for _ in 1..<Self.initialTriesMax where member.admission(by: poll) == .uncompared {
      try await Task.sleep(for: Self.initialPause)
      poll = await poller.poll()
    }
    _ = logUnknown(in: poll)
    try member.admit(poll)
  }
}
