import MartletBase
import MartletMembership
import MartletReplica

// The addresses that a member's transport knows.
extension SimulatedMember {
  /// The average number of ticks between two probes.
  private static let probeTicks = 30

  func updateDirectory() {
    guard directoryVersion != machine.tables.version else { return }
    directoryVersion = machine.tables.version
    let table = machine.members
    node.savedMembers = table
    var listed: [MemberID: [ServerURL]] = [:]
    for member in table.members {
      listed[member.id] = member.peerURLs.compactMap { try? ServerURL($0) }
    }
    peerDirectory.update(listed: listed, isRemoved: table.isRemoved)
  }

  /// A machine moves without a restart here, so its current URL stands for the one that it is started with.
  var announcedURLs: [ServerURL] {
    let listed = peerDirectory.ownURLs
    guard let url = node.peerURL, !listed.contains(url) else { return listed }
    return [url] + listed
  }

  /// The machine of a peer, if it listens at a URL that this member knows.
  func dial(_ id: MemberID) -> SimulatedNode? {
    guard let peer = simulation.nodes.first(where: { $0.id == id }), let url = peer.peerURL,
      peerDirectory.urls(of: id).contains(url)
    else { return nil }
    return peer
  }

  func learn(_ urls: [ServerURL], of id: MemberID) {
    guard broken != .urlsNotAnnounced, !machine.members.isRemoved(id) else { return }
    peerDirectory.learn(urls, of: id)
  }

  /// Calls the peers now and then, which tells them this member's URLs even if Raft has nothing to send.
  func probePeers() {
    guard simulation.random.oneIn(Self.probeTicks) else { return }
    for id in peerDirectory.peers {
      guard let peer = dial(id), !peer.isPaused,
        !simulation.network.isCut(from: node, to: peer)
      else { continue }
      peer.member?.learn(announcedURLs, of: node.id)
    }
  }
}
