import MartletBase
import MartletMembership
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

// Machines that join and leave the cluster.
extension Simulation {
  /// The machines that still have their disks and whose members are in the cluster, as of the newest applied
  /// entry.
  var memberNodes: [SimulatedNode] {
    let members = oracle.membership.members
    return nodes.filter { node in !node.isLost && members.contains { $0.id == node.id } }
  }

  /// The member of the cluster whose machine has lost its disks.
  var lostMember: MemberID? {
    nodes.first { $0.isLost && oracle.membership[$0.id] != nil }?.id
  }

  /// With fewer voters than this, no machine loses its disks, because a member may be being removed at the
  /// same time.
  private static let votersToLoseOneMin = 4

  /// Destroys the disks of a voter for good. Raft survives this for one voter at a time, and only if it is
  /// certain that no other member is being removed.
  func loseDisks(of node: SimulatedNode) {
    guard hasOperator, lostMember == nil,
      oracle.membership.voters.count >= Self.votersToLoseOneMin,
      oracle.membership.voters.contains(node.id),
      membershipCalls.allSatisfy(oracle.isDecided)
    else { return }
    note("loses its disks", node)
    count(.lostDisks)
    node.isLost = true
    node.isRetired = true
    end(node, isPowerLost: true)
  }

  /// Creates a machine for a member that is about to be added.
  func addNode(named name: String? = nil) -> SimulatedNode {
    let number = nodes.count
    let id = MemberID.added(peerURLs: ["http://m\(number):2380"], unixTimeSeconds: Int64(number))
    let node = SimulatedNode(number: number, id: id, name: name, isJoiner: true, &random)
    nodes.append(node)
    network.nodeCount = nodes.count
    return node
  }

  /// Starts the machines whose members have been added, each after a delay, as an operator would.
  /// Machines whose members have been updated move to their new URLs.
  func startJoiners() {
    guard oracle.memberships.count != membershipsSeen else { return }
    count(.memberChanges, oracle.memberships.count - membershipsSeen)
    membershipsSeen = oracle.memberships.count
    let known = oracle.membership
    for node in nodes {
      if let url = known[node.id]?.peerURLs.first { node.peerURL = try? ServerURL(url) }
      node.member?.connections = .init()
    }
    for node in nodes { startIfAdded(node) }
  }

  func startIfAdded(_ node: SimulatedNode) {
    guard node.isJoiner, !node.isCalled, !node.awaitsAdmission, oracle.membership[node.id] != nil
    else { return }
    node.isCalled = true
    // It gets the current authorities with its admission.
    node.authorityEpoch = nodes.map(\.authorityEpoch).max() ?? 0
    later(UInt64(10 + random.below(3000)) * 1_000_000) { [unowned self] in try start(node) }
  }

  /// Stops a removed member for good.
  func retire(_ node: SimulatedNode) {
    guard !node.isRetired else { return }
    note("is retired", node)
    count(.retired)
    node.isRetired = true
    end(node, isPowerLost: false)
  }

  /// Checks at the end that no removed member leads, and that none is running if peers refuse the connections
  /// of removed members.
  func checkRemoved() throws {
    for node in nodes {
      guard let member = node.member, oracle.membership.removed.contains(node.id) else { continue }
      let role = member.machine.status.role
      guard !refusesRemoved, role != .leader else {
        throw Violation(.membership, "m\(node.number) was removed but still runs as \(role)")
      }
    }
  }

  /// Answers with the members as a machine knows them, at a moment when the read is linearizable. The list
  /// must include every change that was acknowledged before the request.
  func listMembers(_ number: UInt64, _ member: SimulatedMember) throws {
    guard let call = calls[number] else { return }
    let applied = member.machine.status.applied.rawValue
    guard applied >= call.membershipFloor else {
      throw Violation(
        .membership,
        "m\(member.node.number) lists the members of \(applied), change \(call.membershipFloor) "
          + "was acknowledged"
      )
    }
    count(.reads)
    reply(number, .outcome(.message([])))
  }
}
