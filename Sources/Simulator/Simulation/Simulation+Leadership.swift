import MartletBase
import MartletInjection
import MartletMembership
import MartletRaft
import MartletReplica

/// Which features around elections and member roles one run uses. Every run with a plan has fast failovers.
struct LeadershipPlan {
  let advancesFirstTimeout: Bool
  let hasReadReplicas: Bool
  /// The leader priorities, by machine number.
  let priorities: [Int]

  /// Nil in runs with an unrelated injected bug, whose detection it would only delay.
  init?(seed: UInt64, broken: InjectedBug?) {
    let related: [InjectedBug] = [.readsTrustPromise, .readWithoutQuorum, .linksOverridePriority]
    guard broken.map(related.contains) ?? true else { return nil }
    var random = SeededGenerator(seed: seed ^ 0x1EAD << 48)
    advancesFirstTimeout = !random.oneIn(4)
    hasReadReplicas = random.oneIn(2)
    let choices = random.oneIn(2) && broken != .linksOverridePriority ? [0] : [0, 0, 1, 5, 5, 9]
    priorities = (0..<SimulatedNetwork.nodesMax).map { _ in choices[random.below(choices.count)] }
  }
}

// The transport's reports about peers, and the related faults.
extension Simulation {
  /// Connects a member that has just started with the running ones.
  func greetPeers(of node: SimulatedNode) {
    guard leadershipPlan != nil else { return }
    for peer in nodes where peer !== node && !network.isCut(from: node, to: peer) {
      guard let member = peer.member else { continue }
      member.later(milliseconds(1, 60)) { $0.notePriority(of: node) }
      node.member?.later(milliseconds(1, 60)) { $0.notePriority(of: peer) }
    }
  }

  /// Lets the peers of an ended process find its port closed. Some are slow, and may report after its restart.
  func closePort(of node: SimulatedNode) {
    guard leadershipPlan != nil else { return }
    for peer in nodes where !network.isCut(from: peer, to: node) { reportDown(node, to: peer) }
  }

  func reportDown(_ node: SimulatedNode, to peer: SimulatedNode) {
    guard peer !== node else { return }
    peer.member?.later(milliseconds(1, random.oneIn(6) ? 400 : 8)) { [unowned self] member in
      guard member.machine.peerIsDown(node.id) else { return }
      note("fails over", peer, to: node)
      count(node.isUp ? .falseFailovers : .failovers)
    }
  }

  func scheduleLeadershipFault() {
    later(milliseconds(500, 9000)) { [unowned self] in
      guard isFaulty else { return }
      if let leader { try injectFault(around: leader) }
      scheduleLeadershipFault()
    }
  }

  private func injectFault(around leader: SimulatedNode) throws {
    count(.faults)
    if scenario == .readWithoutQuorum || (scenario == nil && random.oneIn(4)) {
      return isolateWithReader(leader)
    }
    switch random.below(scenario == nil ? 7 : 5) {
    case 0:
      stop(leader, isPowerLost: false, restartAfter: milliseconds(1, 3000))
    case 1:
      note("is falsely reported down", leader)
      for peer in nodes where !random.oneIn(3) { reportDown(leader, to: peer) }
    case 2, 3:
      // A firewall rejects the leader's connections, while its clients still reach it.
      isolateLeader()
      for peer in nodes { reportDown(leader, to: peer) }
    case 5: try leader.member?.input { $0.review(.portUnreachable) }
    case 6: try reportDistantPeers(to: leader) { $0 === leader }
    default:
      slowReadReplicas()
    }
  }

  /// Gives some read replicas a slow disk and slow links.
  private func slowReadReplicas() {
    for node in nodes where oracle.membership[node.id]?.isReadReplica == true && random.oneIn(2) {
      note("slow read replica", node)
      node.syncMicrosecondsMax = [100_000, 3_000_000][random.below(2)]
      network.delayLinks(of: node.number, microsecondsMax: 600_000)
    }
  }
}

extension SimulatedMember {
  func notePriority(of peer: SimulatedNode) {
    guard let plan = simulation.leadershipPlan else { return }
    // The transport learns a priority only from the greeting at the peer's own port.
    guard simulation.settling?.has(.unreachablePort, peer) != true else { return }
    machine.peer(peer.id, hasPriority: plan.priorities[peer.number])
  }

}
