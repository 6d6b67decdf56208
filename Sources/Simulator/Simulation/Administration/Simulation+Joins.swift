import MartletBase
import MartletMembership
import MartletReplica

// Machines that join with tokens. They lose responses, ask again with the same token or a new one, and some tokens are used twice.
extension Simulation {
  func scheduleJoin() {
    later(milliseconds(1000, 12_000)) { [unowned self] in
      guard isFaulty else { return }
      scheduleJoin()
      guard hasRoomForMember else { return }
      // A replacement takes the name of a member that was removed.
      let removed: SimulatedNode? = nodes.last { oracle.membership.removed.contains($0.id) }
      let node: SimulatedNode = addNode(named: random.oneIn(2) ? removed?.name : nil)
      join(node)
      guard random.oneIn(3) else { return }
      let url: String = "http://other-\(node.number):2380"
      apply(
        as: Applicant(
          id: node.id,
          name: "other-\(node.number)",
          peerURL: url,
          isReadReplica: false
        ),
        node
      )
    }
  }

  private var hasRoomForMember: Bool {
    oracle.membership.members.count < OperatorClient.membersMax
      && nodes.count < SimulatedNetwork.nodesMax && lostMember == nil
  }

  private func join(_ node: SimulatedNode) {
    node.awaitsAdmission = true
    let url: String = "http://\(node.name)-joined:2380"
    apply(as: Applicant(id: node.id, name: node.name, peerURL: url, isReadReplica: false), node)
  }

  private func apply(as applicant: Applicant, _ node: SimulatedNode) {
    later(milliseconds(0, random.oneIn(2) ? 5 : 1000)) { [unowned self] in
      guard isFaulty, node.awaitsAdmission else { return }
      guard let member = randomMember(), member.machine.hasMinimumLevel else {
        return apply(as: applicant, node)
      }
      try member.start { [unowned self] host in
        guard await host.linearizableReadFailure() == nil else { return apply(as: applicant, node) }
        do throws(Applicant.Rejection) {
          let earlier: MemberID? = try applicant.earlierAttempt(in: host.members)
          try await applicant.admit(replacing: earlier, at: host)
          if earlier != nil { count(.repeatedJoins) }
          noteAdmitted(applicant, node, by: host)
        } catch {
          if case .failed = error { apply(as: applicant, node) } else { count(.rejectedJoins) }
        }
      }
    }
  }

  private func noteAdmitted(_ applicant: Applicant, _ node: SimulatedNode, by host: SimulatedHost) {
    note("admits", host.member.node, to: node)
    count(.joins)
    let listed: Member? = oracle.memberships.lazy.compactMap { $0.model[node.id] }.first
    if listed?.reservedName != applicant.name || listed?.peerURLs != [applicant.peerURL] {
      fail(.membership, "\(applicant.name) is admitted, but its token has added \(listed as Any)")
    }
    switch random.below(4) {
    case 0: apply(as: applicant, node)
    case 1 where hasRoomForMember && applicant.name == node.name: join(addNode(named: node.name))
    default: admit(node)
    }
  }

  /// Lets a machine start as soon as its member is added.
  func admit(_ node: SimulatedNode) {
    node.awaitsAdmission = false
    startIfAdded(node)
  }
}
