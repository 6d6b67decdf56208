import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto
import MartletRaft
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

extension LocalMember {
  /// Proposes a request in the member's own name. It is accepted even when client requests are rejected because
  /// too many are pending, and has no response. Returns false on a standby, and when the replica has stopped.
  @discardableResult
  package func proposeOwn(_ operation: ReplicatedOperation, _ request: some Message) -> Bool {
    proposeOwn([(operation, request)])
  }

  /// Proposes several requests in the member's own name, which are appended to the log together. Returns false on a
  /// standby, and when the replica has stopped.
  @discardableResult
  package func proposeOwn(_ requests: [(ReplicatedOperation, any Message)]) -> Bool {
    guard status.role.mayPropose else { return false }
    var batch = ProposalBatch(epoch: identity.epoch, capacity: 64)
    for (operation, request) in requests {
      request.encoded().withUnsafeBytes { batch.append(operation, handle: .none, request: $0) }
    }
    return replica.post(.ownProposals(batch.take()))
  }

  /// Suspends until this member has applied everything that any member had acknowledged before the call. Returns
  /// false when that takes longer than a proposal may, or when the task is cancelled.
  package func waitUntilUpToDate() async -> Bool {
    await confirm { .whenUpToDate($0) }
  }

  /// Like `waitUntilUpToDate`, but suspends only until a quorum has confirmed the leader.
  package func waitUntilLeaderIsConfirmed() async -> Bool {
    await confirm { .whenLeaderIsConfirmed($0) }
  }

  private func confirm(
    with input: (@escaping @Sendable (Bool) -> Void) -> ReplicaThread.Input
  ) async -> Bool {
    if status.readsAreLocal { return true }
    guard status.role.canConfirmReads else { return false }
    let result = OneShot<Bool>()
    guard replica.post(input({ result.give($0) })) else { return false }
    return await withTimeout(.nanoseconds(proposalTimeoutNanoseconds)) {
      await result.wait(ifCancelled: false)
    }
  }
}
