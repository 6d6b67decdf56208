import MartletAuth
import MartletBase
package import MartletMembership
package import MartletProto

/// The procedure that collects what `martletctl status` bases its verdict on. It needs no quorum.
package struct ClusterObservation: Sendable {
  package typealias Observe = @Sendable (Member) async -> Martletpb.ObservedMember

  /// How long it waits for the peers, and for the confirmation of a quorum.
  package static let timeoutNanoseconds: UInt64 = 1_500_000_000
  private static let retryNanoseconds: UInt64 = 50_000_000

  private let host: any TableHost
  private let observe: Observe

  /// `observe` gets the report of a member, which may be this one.
  package init(_ host: any TableHost, observe: @escaping Observe) {
    self.host = host
    self.observe = observe
  }

  /// The response has no header, and nothing about a managed cluster. A standby has no quorum to confirm.
  package func run(isStandby: Bool = false) async -> Martletpb.ClusterReportResponse {
    let before: MemberID = host.replicaStatus.leader
    async let hasQuorum: Bool = isStandby ? false : confirmQuorum()
    var response = Martletpb.ClusterReportResponse(members: await observeAll())
    response.hasQuorum = await hasQuorum
    // Reports from before an election would contradict the quorum.
    if response.hasQuorum, host.replicaStatus.leader != before {
      response.members = await observeAll()
    }
    let tables: ReplicatedTables = host.tables
    response.alarms = tables.alarms.alarms.map(\.message)
    response.featureLevel = tables.featureLevel.number
    response.settings = tables.settings.entries.filter { !$0.value.isEmpty }.map(\.message)
    response.isBackupPaused = tables.isBackupPaused
    response.isAuthEnabled = tables.auth.isEnabled
    return response
  }

  /// Retries until the timeout, so that an election in progress does not count as a lost quorum.
  private func confirmQuorum() async -> Bool {
    await withTaskGroup(of: Bool.self) { group in
      group.addTask {
        while await host.linearizableReadFailure() != nil {
          guard await host.pause(nanoseconds: Self.retryNanoseconds) else { return false }
        }
        return !Task.isCancelled
      }
      group.addTask {
        _ = await host.pause(nanoseconds: Self.timeoutNanoseconds)
        return false
      }
      defer { group.cancelAll() }
      return await group.next() ?? false
    }
  }

  private func observeAll() async -> [Martletpb.ObservedMember] {
    await withTaskGroup(of: Martletpb.ObservedMember.self) { group in
      for member in host.members.members { group.addTask { await observe(member) } }
      var members: [Martletpb.ObservedMember] = []
      for await member in group { members.append(member) }
      return members.sorted { $0.listed?.member?.id ?? 0 < $1.listed?.member?.id ?? 0 }
    }
  }
}
