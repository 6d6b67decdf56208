import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletReplica

extension SimulatedHost: TableHost {
  private static let pollNanoseconds: UInt64 = 20_000_000

  var tables: ReplicatedTables { member.machine.tables }
  var members: MemberTable { member.machine.members }

  func linearizableReadFailure() async -> RequestError? {
    if isStopping { return .serverStopped }
    if replicaStatus.divergence != nil { return .corrupt }
    if member.progress.isLagging { return .lagging }
    guard replicaStatus.leader != .none else { return .noLeader }
    return await waitUntilUpToDate() ? nil : .timeout
  }

  func wait(nanoseconds: UInt64, until isReached: @escaping @Sendable () -> Bool) async {
    let deadline: UInt64 = now + nanoseconds
    while !isReached(), now < deadline, await pause(nanoseconds: Self.pollNanoseconds) {}
  }

  func propose(_ change: MembershipChange) async -> RequestError? {
    await member.tasks.wait(orElse: .serverStopped) { resume in
      member.later(0) { member in
        let resume = Confined(resume)
        ReplicaCall.propose(change).responding { resume.value($0 ?? .serverStopped) }
          .answer(by: member.machine)
      }
    }
  }

  func propose(_ change: Martletpb.CredentialChange) -> RequestError? {
    guard !member.tasks.hasEnded else { return .serverStopped }
    member.proposeOwn(.changeCredentials, change)
    return nil
  }
}
