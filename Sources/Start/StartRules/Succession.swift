package import MartletBase
import MartletInjection
package import MartletInternalProto
package import MartletMembership
package import MartletProto
import MartletReplica

/// Decides whether the cluster that a new one replaces still runs, so that there would be two.
///
/// It serves a lone founder, the first start after a restore, a recovery, a forced start and a promotion. Only responses count:
/// members that are silent never prevent a recovery.
package struct Succession {
  /// The response of a process at another member's address.
  package struct Report {
    let state: Martletpb.ClusterStateResponse
    /// Whether it lists a member at the address of the new cluster's.
    let listsAddress: Bool

    package init(_ state: Martletpb.ClusterStateResponse, listsAddress: Bool = false) {
      self.state = state
      self.listsAddress = listsAddress
    }
  }

  /// A cluster that still runs.
  package struct Predecessor: CustomStringConvertible {
    package let clusterID: ClusterID
    package let running: [Member]
    /// Whether the new cluster's member still belongs to it.
    package let hasSuccessor: Bool

    package var description: String {
      "cluster \(clusterID) is still running, with \(Succession.names(of: running))"
    }
  }

  private let successor: MemberID
  private let replaced: MemberTable?
  private let removesOthers: Bool

  /// `successor` is the new cluster's member. `replaced` has the members of the cluster that it replaces at whatever address it runs. It is
  /// nil for data that may be a copy, which replaces only a cluster that lists its address. With `removesOthers`, the former members
  /// stop when they reach it, unless they have a leader.
  package init(of successor: MemberID, replacing replaced: MemberTable?, removesOthers: Bool) {
    self.successor = successor
    self.replaced = replaced
    self.removesOthers = removesOthers
  }

  /// `locked` are the members at whose addresses a server runs that could not be asked without its cluster's certificates.
  package func predecessor(_ reports: [Report], locked: Set<MemberID> = []) -> Predecessor? {
    let relevant: [Martletpb.ClusterStateResponse] = reports.filter(isRelevant).map(\.state)
    for state in relevant.sorted(by: { $0.appliedIndex > $1.appliedIndex }) {
      let table = MemberTable(state)
      let responding = Set<MemberID>(
        relevant.filter { $0.clusterID == state.clusterID }.map { MemberID($0.memberID) }
      )
      // The peers of a leader that has just stopped still name it.
      let leader = MemberID(state.leaderID)
      if leader != .none, leader != successor, !InjectedBug.leaderOverlooked.isOn {
        return predecessor(table, running: responding.union([leader]))
      }
      if !removesOthers, table.isQuorum(responding) {
        return predecessor(table, running: responding)
      }
    }
    guard let replaced, replaced.isQuorum(locked.subtracting([successor])) else { return nil }
    return predecessor(replaced, running: locked)
  }

  /// The running members that have, or may have, entries after the successor's last one. It would remove them, and so lose those writes.
  package func survivors(
    beyond lastIndex: LogIndex,
    _ reports: [Report],
    locked: Set<MemberID> = []
  ) -> [Member] {
    let ahead: [Member] = reports.filter(isRelevant).map(\.state).compactMap { state in
      let table = MemberTable(state)
      let isAhead: Bool = table[successor] != nil && state.appliedIndex > lastIndex.rawValue
      return isAhead ? table[MemberID(state.memberID)] : nil
    }
    return Array(Set(ahead + locked.compactMap { replaced?[$0] })).filter { $0.id != successor }
  }

  /// For messages.
  package static func names(of members: [Member]) -> String {
    members.map { $0.name.isEmpty ? "\($0.id)" : $0.name.debugDescription }.sorted()
      .joined(separator: ", ")
  }

  /// A standby has its primary's cluster ID, but is no member.
  private func isRelevant(_ report: Report) -> Bool {
    guard report.state.clusterID == replaced?.clusterID.rawValue else { return report.listsAddress }
    return report.listsAddress
      || report.state.members.contains { replaced?[MemberID($0.id)] != nil }
  }

  private func predecessor(_ table: MemberTable, running: Set<MemberID>) -> Predecessor {
    Predecessor(
      clusterID: table.clusterID,
      running: table.members.filter { running.contains($0.id) },
      hasSuccessor: table[successor] != nil
    )
  }
}

extension MemberTable {
  /// Omits invalid entries.
  init(_ state: Martletpb.ClusterStateResponse) {
    self.init(clusterID: ClusterID(state.clusterID))
    for member in state.members.map({ Member($0) }) where member.id != .none { try? add(member) }
    for id in state.removedIDs where id != 0 { noteRemoved(MemberID(id)) }
  }

  fileprivate func isQuorum(_ ids: Set<MemberID>) -> Bool {
    voters.count { ids.contains($0.id) } * 2 > voters.count
  }
}
