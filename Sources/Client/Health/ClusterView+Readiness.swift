import MartletProto

// Members that run, but do not serve clients.
extension ClusterView {
  /// Reports are not taken at the same instant, so small differences mean nothing.
  private static let lagEntriesMax: UInt64 = 10_000

  private var appliedIndexMax: UInt64 { members.compactMap(\.report?.appliedIndex).max() ?? 0 }

  /// `subject` names the member with its role.
  func readinessProblem(with member: MemberHealth, _ subject: String) -> Problem? {
    let distance: UInt64 = member.report.map { appliedIndexMax - $0.appliedIndex } ?? 0
    let behind: String = distance > 0 ? "it is \(distance) entries behind" : ""
    let isReady: Bool = member.readiness == .serving && member.report?.progress?.hasRead == true
    if !isReady, let problem = dialProblem(of: member, subject) { return problem }
    let wait = Remedy(
      "It catches up by itself. If it does not, check its disk and network. Stop no other member meanwhile.",
      "martletctl status --wait 10m"
    )
    if member.readiness == .lagging {
      let summary = "\(subject) does not keep up, and sends its clients to the others"
      return Problem(.memberBehind, .warning, summary, cause: behind, [wait])
    }
    if member.readiness != .serving, distance > Self.lagEntriesMax {
      return Problem(.memberBehind, .warning, "\(subject) is \(distance) entries behind", [wait])
    }
    // Other problems describe a member without a leader, and one whose data is in doubt.
    guard member.role == .voter, member.report?.leaderID != 0 else { return nil }
    let state: String
    switch member.readiness {
    case .starting: state = "is starting, and serves no clients yet"
    case .stopping: state = "is stopping"
    case .serving where !isReady && isQuorumConfirmed:
      state = "did not complete a linearizable read in time"
    case nil where member.isEndpointClosed: state = "serves no clients at its endpoint"
    default: return nil
    }
    return Problem(.memberNotReady, .warning, "\(subject) \(state)", cause: behind, [wait])
  }

  /// Unlike etcd, a member needs its own connections to its peers, even if theirs reach it.
  private func dialProblem(of member: MemberHealth, _ subject: String) -> Problem? {
    let rejecting: [(peer: MemberHealth, failure: String)] = voters.compactMap { peer in
      guard peer.state == .up, let failure = member.link(to: peer)?.failure, !failure.isEmpty
      else { return nil }
      return (peer, failure)
    }
    guard let first = rejecting.first else { return nil }
    let urls: String = Wording.printable(rejecting.flatMap(\.peer.peerURLs).joined(separator: ", "))
    return Problem(
      .peerLinkBroken,
      .warning,
      "\(subject) cannot connect to \(Wording.list(rejecting.map(\.peer.label)))",
      cause: Wording.clause(first.failure),
      [
        .init(
          "Check the network from \(member.label) to \(urls), and that the others accept its peer certificate. Connections must work in both directions."
        )
      ]
    )
  }
}

extension MemberHealth {
  /// The states of `ProgressReport.readiness` that make a difference here.
  enum Readiness {
    case serving, lagging, starting, stopping, other
  }

  /// Nil for etcd, and without a report.
  var readiness: Readiness? {
    switch report?.progress?.readiness {
    case nil: nil
    case "ready", "electing": .serving
    case "lagging": .lagging
    case "starting": .starting
    case "stopping": .stopping
    default: .other
    }
  }
}
