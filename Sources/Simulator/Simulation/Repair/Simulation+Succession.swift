import MartletBase
import MartletInternalProto
import MartletLog
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletStartRules

// At each start of a member, decides what would happen if the operator had forced it to become a cluster of its own.
extension Simulation {
  func checkSuccession(by starting: SimulatedMember) throws(Violation) {
    let node: SimulatedNode = starting.node
    let table: MemberTable = starting.machine.members
    let lastIndex: LogIndex = starting.queue.log.lastIndex
    let asked: [SimulatedNode] = nodes.filter { peer in
      table[peer.id]?.isLearner == false && peer.member != nil && !peer.isPaused
        && !network.isCut(from: node, to: peer) && !network.isCut(from: peer, to: node)
    }
    let reports: [Succession.Report] = asked.compactMap(\.member).map { .init($0.clusterState) }
    let succession = Succession(of: node.id, replacing: table, removesOthers: true)
    let isRefused: Bool =
      succession.predecessor(reports) != nil
      || !succession.survivors(beyond: lastIndex, reports).isEmpty
    // These members would go on writing, or lose what they have applied.
    let harmed: SimulatedNode? = asked.first { peer in
      guard let machine = peer.member?.machine else { return false }
      return ![MemberID.none, node.id].contains(machine.status.leader)
        || (machine.members[node.id] != nil && machine.members[peer.id] != nil
          && machine.status.applied > lastIndex)
    }
    if let harmed, !isRefused {
      throw Violation(.succession, "\(node.name) could be recovered beside \(harmed.name)")
    }
    if harmed == nil, isRefused {
      throw Violation(.succession, "\(node.name) could not be recovered, although no cluster runs")
    }
  }
}

extension SimulatedMember {
  fileprivate var clusterState: Martletpb.ClusterStateResponse {
    var state = Martletpb.ClusterStateResponse(clusterID: machine.members.clusterID.rawValue)
    state.memberID = node.id.rawValue
    state.members = machine.members.members.map { Membershippb.Member($0) }
    state.leaderID = machine.status.leader.rawValue
    state.appliedIndex = machine.status.applied.rawValue
    return state
  }
}
