import MartletBase
import MartletMembership
package import MartletRPC
package import MartletReplica
import MartletThreads

// Membership changes that a task proposes and awaits.
extension LocalMember {
  /// Proposes a change, at a follower too, and suspends until this member has applied it. Only the leader can promote.
  ///
  /// Throws the error that applying the change gives, such as `.memberIDExists` for an addition that was made before
  /// the call, or `.memberNotFound` for one whose ID was removed. After `.timeout` the outcome is unknown.
  package func change(_ change: MembershipChange) async throws(RequestError) {
    if let failure = await linearizableReadFailure() { throw failure }
    if let failure = Self.failure(of: change, in: status.memberList) { throw failure }
    let deadline = MonotonicTime.now.advanced(byNanoseconds: proposalTimeoutNanoseconds)
    let pause = Duration.nanoseconds(Int64(clamping: electionTimeoutNanoseconds))
    // A proposal may be lost, so it is repeated. A duplicate fails when it is applied.
    while MonotonicTime.now < deadline, !Task.isCancelled {
      if let failure = await propose(change) { throw failure }
      _ = await status.wait(atMost: pause) { [status] in
        let members = status.memberList
        return change.isInEffect(in: members) || Self.failure(of: change, in: members) != nil
      }
      let members = status.memberList
      if change.isInEffect(in: members) { return }
      if let failure = Self.failure(of: change, in: members) { throw failure }
    }
    throw .timeout
  }

  /// Throws unless the cluster is at `level`, with a message that names the members to upgrade. `feature` is its
  /// subject, such as "a read replica". Waits if all members support the level and the leader has yet to raise it.
  package func require(_ level: FeatureLevel, for feature: String) async throws(RPCStatus) {
    if status.featureLevel >= level { return }
    if let failure = await linearizableReadFailure() { throw RPCStatus(failure) }
    let pause = Duration.nanoseconds(Int64(clamping: 2 * electionTimeoutNanoseconds))
    if await status.wait(atMost: pause, until: { [status] in status.featureLevel >= level }) {
      return
    }
    let below = await replica.call(.membersBelow(level)) ?? []
    guard !below.isEmpty else { throw RPCStatus(.timeout) }
    let names = below.map { Member.isValidName($0.name) ? $0.name : "\($0.id)" }
    throw RPCStatus(
      .failedPrecondition,
      "\(RequestError.featureLevelTooLow): \(feature) needs \(level.requirement). These members are "
        + "down, run an earlier release or have --max-feature-level: "
        + names.sorted().joined(separator: ", ")
    )
  }

  private func propose(_ change: MembershipChange) async -> RequestError? {
    guard let failure = await replica.call(.propose(change)) else { return .serverStopped }
    return failure
  }

  private static func failure(of change: MembershipChange, in table: MemberTable) -> RequestError? {
    var table = table
    do throws(RequestError) {
      try change.make(in: &table)
      return table.voters.isEmpty ? .notEnoughStarted : nil
    } catch {
      return error
    }
  }
}
