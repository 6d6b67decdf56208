import MartletBase
import MartletProto

extension ClusterView {
  /// Takes the best informed view, and adds what the other observers say about themselves. Nil without a view.
  init?(combining views: [ClusterView]) {
    // A standby is no member of its primary, and is described only when no other endpoint responds.
    let ofMembers = views.filter { $0.standby == nil }
    let views = ofMembers.isEmpty ? Array(views.prefix(1)) : ofMembers
    guard let best = views.max(by: { $0.rank < $1.rank }) else { return nil }
    self = best
    findHiddenLeader()
    noteEtcd(in: views)
    for view in views where view.clusterID == clusterID && view.observerID != observerID {
      guard let own = view.observer, let index = members.firstIndex(where: { $0.id == own.id })
      else { continue }
      if limits.isEmpty { limits = view.limits }
      if members[index].report == nil || own.report?.divergence != nil {
        members[index].report = own.report
      }
      if members[index].version.isEmpty { members[index].version = own.version }
      if view.isQuorumConfirmed {
        if [.down, .cutOff].contains(members[index].state), members[index].fault == nil {
          members[index].fault = ConnectionFault(.other, "no connection")
        }
        members[index].state = .up
      } else if members[index].state == .down {
        members[index].state = .cutOff
      } else if members[index].state == .unknown {
        members[index].state = isQuorumConfirmed ? .cutOff : .up
      }
    }
    for view in views where view.clusterID == clusterID && view.isQuorumConfirmed {
      for peer in view.members where peer.state == .down { noteBrokenLink(view.observerID, peer) }
    }
    // Names such as m2 and m10 are in numerical order.
    members.sort { ($0.label.count, $0.label, $0.id) < ($1.label.count, $1.label, $1.id) }
  }

  /// Marks the members at the endpoints that have given no view.
  mutating func noteFailures(at endpoints: [EndpointResult]) {
    let closed = endpoints.filter(\.isClosed).map(\.endpoint)
    let repairing = endpoints.filter(\.isRepairing).map(\.endpoint)
    for index in members.indices {
      let member = members[index]
      members[index].awaitsRepair = repairing.contains { member.isAdvertised(at: $0) }
      members[index].isEndpointClosed = closed.contains { member.isAdvertised(at: $0) }
    }
  }

  /// A leader that the observer has lost is alive if it forms a quorum with the peers that still follow it.
  private mutating func findHiddenLeader() {
    guard server == .martlet, !hasQuorum, observer?.report?.leaderID == 0, let leaderID,
      let index = members.firstIndex(where: { $0.id == leaderID && $0.state == .down }),
      voters.count(where: { $0.isWorking && $0.report?.leaderID == leaderID }) + 1 >= quorumSize
    else { return }
    members[index].state = .up
    isQuorumConfirmed = true
  }

  /// Records a link once, and only between members that have no problem of their own with connections.
  private mutating func noteBrokenLink(_ from: UInt64, _ peer: MemberHealth) {
    let ends = members.filter { $0.id == from || $0.id == peer.id }
    guard ends.count == 2, ends.allSatisfy({ $0.state == .up && $0.failure.isEmpty }),
      !brokenLinks.contains(where: { Set([$0.from, $0.to.id]) == [from, peer.id] })
    else { return }
    brokenLinks.append((from, peer))
  }

  private var rank: (Int, Int, Int, Int, Int, UInt64) {
    (
      hasQuorum ? 1 : 0, server == .martlet ? 1 : 0, members.count { $0.state == .up },
      isQuorumConfirmed ? 1 : 0, leaderID == observerID ? 1 : 0, observer?.report?.appliedIndex ?? 0
    )
  }
}
