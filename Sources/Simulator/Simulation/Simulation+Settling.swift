import MartletBase
import MartletInjection
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

/// The last phase of some runs: the voters of a cluster at rest get lasting causes to leave, in any combination, and leadership must settle.
/// One voter has no cause, and only one has a failing disk, so a good leader and a quorum exist.
struct SettlingPhase {
  typealias Cause = LeadershipDecision.Cause

  /// How long the last leader must stay. That exceeds the back-off of a member that has left.
  static let quietNanoseconds: UInt64 = 80_000_000_000
  /// It allows for a back-off, and for late transfers by priority.
  static let nanosecondsMax: UInt64 = 600_000_000_000
  /// A member may leave once, and again if it wins an election or is the only possible successor.
  static let departuresMax: Int = 2

  let begin: UInt64
  /// When the requests and stops at the beginning are over.
  var requestsEnd: UInt64 = 0
  /// The lasting causes, by machine number.
  var causes: [Int: Set<Cause>] = [:]
  /// The terms in which each machine has begun a transfer for a lasting cause, after the requests.
  var departures: [Int: Set<Term>] = [:]
  /// The newest term with a leader, and since when that has been so.
  var newest: (term: Term, since: UInt64) = (.zero, 0)

  func has(_ cause: Cause, _ node: SimulatedNode) -> Bool {
    causes[node.number]?.contains(cause) == true
  }
}

extension Simulation {
  /// The transport's intervals between two reports of an unreachable port, and between two probes.
  private static let roundNanoseconds: UInt64 = 500_000_000
  private static let roundsPerProbe: Int = 6

  var maySettle: Bool {
    (scenario.map { $0 == .linksOverridePriority } ?? (seed % 4 == 1)) && backup == nil
      && !mismatches.hasFaults && !isUnrepairable && voterNodes.count >= 3
  }

  private var voterNodes: [SimulatedNode] {
    memberNodes.filter { oracle.membership.voters.contains($0.id) }
  }

  func checkLeadershipSettles() throws {
    var voters: [SimulatedNode] = voterNodes.shuffled(using: &random)
    // The first voter gets no cause, so it should not be the leader.
    if voters[0] === leader { voters.swapAt(0, 1) }
    let healthy: SimulatedNode = voters[0]
    var phase = SettlingPhase(begin: now)
    if scenario == .linksOverridePriority {
      // The leader of a cluster at rest usually has the highest priority.
      phase.causes[(leader ?? voters[1]).number] = [.slowLinks]
    } else {
      phase.causes = chooseCauses(for: Array(voters.dropFirst()))
      phase.requestsEnd = now + 10_000_000_000
      for _ in 0..<random.below(4) { scheduleRequest(among: voters, sparing: voters[1]) }
    }
    settling = phase
    note("leaders get causes to leave", healthy)
    later(milliseconds(100, 1000)) { [unowned self] in try imposeCauses(round: 0, writer: healthy) }
    try run(until: now + SettlingPhase.nanosecondsMax) { self.hasLeadershipSettled }
    guard hasLeadershipSettled else {
      throw Violation(
        .leadership,
        "leadership does not settle: \(leader?.name ?? "no member") leads term \(newestLeaderTerm)"
      )
    }
    count(.settledLeaderships)
  }

  /// Only the disk of the first voter may fail.
  private func chooseCauses(for voters: [SimulatedNode]) -> [Int: Set<SettlingPhase.Cause>] {
    var causes: [Int: Set<SettlingPhase.Cause>] = [:]
    for node in voters {
      let possible: [SettlingPhase.Cause] = [.lag, .slowLinks]
      causes[node.number] = Set(possible.filter { _ in random.oneIn(2) })
    }
    // Two members with unreachable ports would not be connected with each other.
    if random.oneIn(2) { causes[random.pick(voters).number]?.insert(.unreachablePort) }
    if random.oneIn(2) {
      causes[voters[0].number]?.insert(random.oneIn(2) ? .hungDisk : .fullBacklog)
    }
    return causes
  }

  private var hasLeadershipSettled: Bool {
    guard let phase = settling, let leader, phase.newest.term == newestLeaderTerm,
      now >= max(phase.begin, phase.newest.since) + SettlingPhase.quietNanoseconds
    else { return false }
    // A leader may keep slow links for its priority, and a full disk while its backlog has capacity.
    return ![.lag, .unreachablePort, .hungDisk].contains { phase.has($0, leader) }
  }

  /// Schedules an operator's request, the departure of a pod, or a stop.
  private func scheduleRequest(among voters: [SimulatedNode], sparing failing: SimulatedNode) {
    later(milliseconds(0, 5000)) { [unowned self] in
      guard let leader, let member = leader.member else { return }
      switch random.below(3) {
      case 0: try member.input { [id = random.pick(voters).id] in $0.review(.requested(id)) }
      case 1: try member.input { $0.review(.podLeaving(successors: voters.suffix(2).map(\.id))) }
      default:
        if leader !== failing { try member.input { $0.stopGracefully(restartAfter: 500_000_000) } }
      }
    }
  }

  /// Does what the disks and the transport do about the causes, once in each round.
  private func imposeCauses(round: Int, writer: SimulatedNode) throws {
    guard let phase = settling else { return }
    if phase.newest.term != newestLeaderTerm { settling?.newest = (newestLeaderTerm, now) }
    let isProbeDue: Bool = round % Self.roundsPerProbe == 0
    for node in voterNodes {
      node.isDiskHung = phase.has(.hungDisk, node)
      if phase.has(.fullBacklog, node) {
        node.member?.storage.setCommitFault(.diskFull(during: "commit"))
      }
      if phase.has(.unreachablePort, node) {
        for peer in nodes { try peer.member?.input { $0.machine.peer(node.id, hasPriority: nil) } }
        try node.member?.input { $0.review(.portUnreachable) }
      }
      if isProbeDue { try reportDistantPeers(to: node) { phase.has(.slowLinks, $0) } }
    }
    if isProbeDue {
      // A disk fails only when it is written.
      let request = ClientRequest.put(.init(key: Array("probe".utf8), value: [1]))
      try issue(request, SimulatedClient(number: 1000 + writer.number), to: writer)
    }
    later(Self.roundNanoseconds) { [unowned self] in
      try imposeCauses(round: round + 1, writer: writer)
    }
  }

  /// Reports the results of a round of probes. A link is slow if either of its ends is.
  func reportDistantPeers(to node: SimulatedNode, isSlow: (SimulatedNode) -> Bool) throws {
    for peer in nodes where peer !== node && (isSlow(node) || isSlow(peer)) {
      let near: [MemberID] = isSlow(peer) ? [] : nodes.filter { !isSlow($0) }.map(\.id)
      try node.member?.input { $0.review(.peerDistant(peer.id, near: near)) }
    }
  }

  /// Counts a decision of a member's `LeadershipPolicy`, and checks that leadership does not keep returning to a member that must leave.
  func note(_ decision: LeadershipDecision, of member: SimulatedMember) {
    guard case .transfer(_, let cause) = decision else { return }
    let node: SimulatedNode = member.node
    switch cause {
    case .priority:
      note("hands over by priority", node)
      count(.priorityTransfers)
      lastPriorityTransfer = now
    default:
      note("hands over", node)
      count(.otherTransfers)
    }
    guard let phase = settling, phase.has(cause, node),
      now > phase.requestsEnd
    else { return }
    let terms: Set<Term> = phase.departures[node.number, default: []]
      .union([member.machine.status.term])
    settling?.departures[node.number] = terms
    if terms.count > SettlingPhase.departuresMax {
      fail(.leadership, "\(node.name) leaves in each of the terms \(terms.sorted()), for \(cause)")
    }
  }
}

extension SimulatedMember {
  @discardableResult
  func review(_ event: LeadershipEvent) -> LeadershipDecision {
    let decision: LeadershipDecision = machine.reviewLeadership(event)
    simulation.note(decision, of: self)
    return decision
  }
}
