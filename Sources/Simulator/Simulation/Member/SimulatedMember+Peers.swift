import MartletBase
import MartletMembership
import MartletReplica

// The addresses that a member's transport knows.
extension SimulatedMember {
  /// What the directory has yielded since it or a machine's URL last changed. A transport does not ask for each message either.
  struct Connections {
    fileprivate var announced: [ServerURL]?
    fileprivate var dialed: [SimulatedNode] = []
    fileprivate var heard: [(id: MemberID, urls: [ServerURL])] = []
  }

  /// The average number of ticks between two probes.
  private static let probeTicks = 30

  /// Returns whether the tables have changed since the last call.
  @discardableResult
  func updateDirectory() -> Bool {
    guard directoryVersion != machine.tables.version else { return false }
    directoryVersion = machine.tables.version
    let table = machine.members
    node.savedMembers = table
    var listed: [MemberID: [ServerURL]] = [:]
    for member in table.members {
      listed[member.id] = member.peerURLs.compactMap { try? ServerURL($0) }
    }
    peerDirectory.update(listed: listed, isRemoved: table.isRemoved)
    connections = Connections()
    return true
  }

  /// A machine moves without a restart here, so its current URL stands for the one that it is started with.
  var announcedURLs: [ServerURL] {
    if let known = connections.announced { return known }
    var urls: [ServerURL] = peerDirectory.ownURLs
    if let url = node.peerURL, !urls.contains(url) { urls.insert(url, at: 0) }
    connections.announced = urls
    return urls
  }

  /// The machine of a peer, if it listens at a URL that this member knows.
  func dial(_ id: MemberID) -> SimulatedNode? {
    if let known = connections.dialed.first(where: { $0.id == id }) { return known }
    guard let peer = simulation.nodes.first(where: { $0.id == id }), let url = peer.peerURL,
      peerDirectory.urls(of: id).contains(url)
    else { return nil }
    connections.dialed.append(peer)
    return peer
  }

  func learn(_ urls: [ServerURL], of id: MemberID) {
    guard !connections.heard.contains(where: { $0.id == id && $0.urls == urls }),
      !machine.members.isRemoved(id)
    else { return }
    if peerDirectory.learn(urls, of: id) { connections = Connections() }
    connections.heard.append((id, urls))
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
