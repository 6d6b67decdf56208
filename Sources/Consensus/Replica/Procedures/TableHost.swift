import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto

/// What a member provides for reading and changing the replicated tables.
package protocol TableHost: ProcedureHost {
  var electionTimeoutNanoseconds: UInt64 { get }
  var proposalTimeoutNanoseconds: UInt64 { get }
  /// The tables after the replica's last turn.
  var tables: ReplicatedTables { get }
  /// The members that it lists. Those of a standby are not the ones in `tables`.
  var members: MemberTable { get }

  /// Returns nil when the member has applied everything that was acknowledged before the call.
  func linearizableReadFailure() async -> RequestError?
  /// Returns when `isReached` is true after a turn, or when the time has passed.
  func wait(nanoseconds: UInt64, until isReached: @escaping @Sendable () -> Bool) async

  /// These proposals have no response, and may be lost. They return why they were not made.
  func propose(_ change: MembershipChange) async -> RequestError?
  func propose(_ change: Martletpb.CredentialChange) -> RequestError?
}

// The procedures that propose a change, at a follower too, and wait until this member has applied it. A proposal may be lost, so
// they repeat it. A duplicate has no effect.
extension TableHost {
  /// Only the leader can promote.
  ///
  /// Throws the error that applying the change gives, such as `.memberIDExists` for an addition that was made before
  /// the call, or `.memberNotFound` for one whose ID was removed. After `.timeout` the outcome is unknown.
  package func change(_ change: MembershipChange) async throws(RequestError) {
    if let failure = await linearizableReadFailure() { throw failure }
    if let failure = change.failure(in: members) { throw failure }
    let deadline: UInt64 = now + proposalTimeoutNanoseconds
    while now < deadline, !Task.isCancelled {
      if let failure = await propose(change) { throw failure }
      await wait(nanoseconds: electionTimeoutNanoseconds) {
        let table: MemberTable = members
        return change.isInEffect(in: table) || change.failure(in: table) != nil
      }
      let table: MemberTable = members
      if change.isInEffect(in: table) { return }
      if let failure = change.failure(in: table) { throw failure }
    }
    throw .timeout
  }

  /// Nil if the outcome is unknown.
  package func commit(
    _ change: Martletpb.CredentialChange
  ) async -> Martletpb.CredentialTable.Outcome? {
    let deadline: UInt64 = now + proposalTimeoutNanoseconds
    while now < deadline, !Task.isCancelled, propose(change) == nil {
      await wait(nanoseconds: electionTimeoutNanoseconds) {
        tables.credentials.outcome(of: change.id) != nil
      }
      if let outcome = tables.credentials.outcome(of: change.id) { return outcome }
    }
    return nil
  }
}

extension MembershipChange {
  fileprivate func failure(in table: MemberTable) -> RequestError? {
    var table: MemberTable = table
    do throws(RequestError) {
      try make(in: &table)
      return table.voters.isEmpty ? .notEnoughStarted : nil
    } catch {
      return error
    }
  }
}
