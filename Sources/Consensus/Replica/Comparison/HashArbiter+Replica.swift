package import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto

// Connects the arbiter with a replica's tables and proposals.

extension HashArbiter.Cluster {
  package init(_ tables: ReplicatedTables, isLeader: Bool) {
    self.init(voters: tables.members.voters.map(\.id))
    learners = tables.members.members.filter(\.isLearner).map(\.id)
    alarms = tables.alarms.list(.corrupt).map(\.memberID)
    recorded = tables.mismatch
    self.isLeader = isLeader
  }
}

extension HashArbiter.Action {
  /// The member that the action tells to repair itself.
  package var outvoted: MemberID? {
    if case .raise(let member, let report) = self, report.isByMajority { member } else { nil }
  }
}

extension ProposalBatch {
  /// The member's own proposals that carry out `actions`; nil when they change no alarm.
  package static func block(for actions: [HashArbiter.Action], epoch: UInt64) -> ByteBlock? {
    guard !actions.isEmpty else { return nil }
    var batch = ProposalBatch(epoch: epoch, capacity: 256)
    for action in actions {
      switch action {
      case .raise(let member, let report): batch.append(corruptionOf: member, report)
      case .disarm(let member):
        let request = Etcdserverpb.AlarmRequest(
          action: .deactivate,
          memberID: member.rawValue,
          alarm: .corrupt
        )
        request.encoded().withUnsafeBytes { batch.append(.alarm, handle: .none, request: $0) }
      case .logMismatch, .logAgreement: break
      }
    }
    if batch.isEmpty { return nil }
    return batch.take()
  }
}
