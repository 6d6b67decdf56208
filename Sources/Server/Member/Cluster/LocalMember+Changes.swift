import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
package import MartletRPC
package import MartletReplica
import MartletThreads

extension LocalMember: TableHost {
  package var tables: ReplicatedTables { status.replicatedTables }
  package var members: MemberTable { status.memberList }

  package func wait(nanoseconds: UInt64, until isReached: @escaping @Sendable () -> Bool) async {
    _ = await status.wait(atMost: .nanoseconds(nanoseconds), until: isReached)
  }

  package func propose(_ change: MembershipChange) async -> RequestError? {
    guard let failure = await replica.call(.propose(change)) else { return .serverStopped }
    return failure
  }

  package func propose(_ change: Martletpb.CredentialChange) -> RequestError? {
    proposeOwn(.changeCredentials, change) ? nil : .serverStopped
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
}
