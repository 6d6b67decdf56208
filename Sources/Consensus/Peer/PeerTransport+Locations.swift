import MartletBase
package import MartletInternalProto
import MartletMembership
package import MartletProto
import Synchronization

// Where peers run, if that is not where the member table says.
extension PeerTransport {
  /// The connected peers that have responded at a URL which the member table lacks.
  package var locations: [Martletpb.MemberLocation] {
    traffic.compactMap { id, _ -> Martletpb.MemberLocation? in
      guard let node = node(id), node.connectedSince != nil,
        let url = node.peer.routes.preferredFirst.first, !node.peer.address.urls.contains(url)
      else { return nil }
      return Martletpb.MemberLocation(memberID: id.rawValue, peerURL: url.description)
    }
  }

  /// The second processes with the ID of a peer that this member has recently rejected.
  package var copies: [Martletpb.MemberCopy] {
    traffic.compactMap { id, traffic -> Martletpb.MemberCopy? in
      let host = traffic.copies.withLock { $0.copyHost(now: Self.now) }
      return host.map { Martletpb.MemberCopy(memberID: id.rawValue, host: $0) }
    }
  }

  /// Tries a location too, unless its member is connected. It must come from a member of this cluster.
  package func learn(_ location: Martletpb.MemberLocation) {
    let id = MemberID(location.memberID)
    guard id != .none, connectedSince(id) == nil, let url = try? ServerURL(location.peerURL) else {
      return
    }
    learn([url], of: id)
  }

  /// Takes from a peer the URLs of the members that this one cannot reach: of those that have moved, and of the
  /// leader.
  package func learnPeers(from cluster: Martletpb.ClusterStateResponse) {
    let id = MemberID(cluster.leaderID)
    if connectedSince(id) == nil,
      !cluster.locations.contains(where: { $0.memberID == cluster.leaderID }),
      let leader = cluster.members.first(where: { $0.id == cluster.leaderID })
    {
      learn((leader.raftAttributes?.peerURLs ?? []).compactMap { try? ServerURL($0) }, of: id)
    }
    for location in cluster.locations.prefix(MemberTable.memberCountMax) { learn(location) }
  }
}
