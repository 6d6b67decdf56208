import MartletProto

/// Whether the other members keep a quorum that serves clients if one member stops.
///
/// Problems that do not concern the quorum, such as a full prefix or a failing backup, make no difference.
package struct StopVerdict: Sendable {
  package let isSafe: Bool
  /// One line.
  package let text: String

  /// `id` is that of the member to stop.
  package init(stopping id: UInt64, _ assessment: Assessment) {
    guard let cluster = assessment.cluster, cluster.standby == nil, cluster.hasQuorum else {
      self.init(isSafe: false, "Not safe: no quorum is confirmed. \(assessment.verdict)")
      return
    }
    let name: String = cluster.name(of: id)
    guard cluster.voters.contains(where: { $0.id == id }) else {
      self.init(isSafe: true, "Safe: \(name) does not vote")
      return
    }
    let others: [MemberHealth] = cluster.voters.filter { $0.id != id }
    let serving: [MemberHealth] = others.filter(cluster.serves)
    // One of them must be able to lead the rest.
    let connected: [MemberHealth] =
      serving.map { leader in serving.filter { cluster.areConnected(leader, $0) } }
      .max { $0.count < $1.count } ?? []
    guard connected.count < cluster.quorumSize else {
      let names: String = Wording.list(connected.map(\.label))
      self.init(isSafe: true, "Safe: \(names) keep a quorum without \(name)")
      return
    }
    let need: String =
      "writes need \(cluster.quorumSize) of \(Wording.count(cluster.voters.count, "member"))"
    let missing: [String] = others.filter { other in !connected.contains { $0.id == other.id } }
      .map(\.label)
    let cause: String =
      missing.isEmpty
      ? "" : ", and \(Wording.list(missing)) cannot be counted on; see `martletctl status`"
    self.init(isSafe: false, "Not safe to stop \(name): \(need)\(cause)")
  }

  private init(isSafe: Bool, _ text: String) {
    self.isSafe = isSafe
    self.text = text
  }
}

extension ClusterView {
  /// Only a member's own report shows that.
  fileprivate func serves(_ member: MemberHealth) -> Bool {
    guard member.state == .up, member.isWorking, member.fault == nil, let report = member.report,
      report.leaderID != 0,
      !alarms.contains(where: { $0.alarm == .corrupt && $0.memberID == member.id })
    else { return false }
    guard let readiness = member.readiness else { return !member.isEndpointClosed }
    return readiness == .serving && report.progress?.hasRead == true
  }

  fileprivate func areConnected(_ first: MemberHealth, _ second: MemberHealth) -> Bool {
    [(first, second), (second, first)].allSatisfy { from, to in
      from.link(to: to)?.failure.isEmpty != false
        && !brokenLinks.contains { $0.from == from.id && $0.to.id == to.id }
    }
  }
}
