import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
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
}
