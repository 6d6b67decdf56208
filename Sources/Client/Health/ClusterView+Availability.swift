import MartletBase
import MartletProto
import MartletThreads

// Problems of the quorum and of single members.
extension ClusterView {
  private static let crashLoopStartsMin: UInt64 = 3

  /// The missing quorum comes first, then the voters that do not work.
  func availabilityProblems(asked endpoints: [String]) -> [Problem] {
    // The usual remedies, up to a recovery, would not help or would lose the writes that etcd has.
    if let switchProblem {
      return [switchProblem]
        + members.filter { !isSeparatedBySwitch($0) && (hasQuorum || $0.state != .up) }.compactMap(
          problem
        )
    }
    let failed = voters.filter { !$0.isWorking }
    let others = members.filter { $0.role != .voter || $0.isWorking }
    guard !hasQuorum else {
      // A read confirms a quorum without the members' disks, which writes need.
      let canWrite = voters.count - failed.count >= quorumSize
      let own: [Problem] = (failed + others).compactMap { member in
        var problem = self.problem(with: member)
        if !canWrite, member.role == .voter, member.state == .up, !member.isWorking {
          problem?.severity = .critical
        }
        return problem
      }
      if own.isEmpty, brokenLinks.isEmpty, !isQuorumConfirmed { return [outdatedObserverProblem] }
      return own
        + brokenLinks.map { from, to in
          let summary = "\(name(of: from)) cannot reach \(to.label)"
          return Problem(.peerLinkBroken, .warning, summary, cause: to.failure, [networkStep(to)])
        }
    }
    // Membership changes need a quorum, so only the causes that can be fixed in place are listed.
    return [quorumProblem(failed, endpoints)]
      + failed.filter { $0.state == .up }.compactMap(problem)
  }

  /// Alarms, settings and members come from the observer's own tables, which only a linearizable read proves current.
  private var outdatedObserverProblem: Problem {
    Problem(
      .reportOutdated,
      .warning,
      "\(name(of: observerID)) did not complete a linearizable read, so this report may be outdated",
      [.init("Check the status again. If this persists, check the member's disk and network.")]
    )
  }

  // MARK: The quorum

  private func quorumProblem(_ failed: [MemberHealth], _ endpoints: [String]) -> Problem {
    let working = voters.count - failed.count
    guard working < quorumSize else {
      let hasAll = !voters.contains { $0.state == .unknown }
      return Problem(
        .noLeader,
        .critical,
        hasAll
          ? "\(working) of \(Wording.count(voters.count, "member")) respond, but they have no working leader"
          : "\(name(of: observerID)) has no working leader",
        [
          .init(
            hasAll
              ? "An election may be in progress. If this persists, check the members' logs, their disks and the network between them."
              : "Start the members that are down. If they are running, check the network between them."
          )
        ]
      )
    }
    let missing = failed.filter { $0.state != .up }
    let names = Wording.list(missing.map(\.label))
    let subject =
      missing.isEmpty
      ? "\(Wording.list(failed.map(\.label))) cannot write"
      : "\(name(of: observerID)) cannot reach \(names)"
    let need = "writes need \(quorumSize) of \(Wording.count(voters.count, "member"))"
    let causes = missing.filter { !$0.failure.isEmpty }.map { "\($0.label): \($0.failure)" }
    return Problem(
      .quorumLost,
      .critical,
      "\(subject); \(need)",
      cause: causes.joined(separator: "; "),
      quorumSteps(missing, endpoints)
    )
  }

  private func quorumSteps(_ missing: [MemberHealth], _ endpoints: [String]) -> [Remedy] {
    var steps: [Remedy] = []
    let stopped = missing.filter { $0.state != .cutOff }
    if !stopped.isEmpty {
      let names = Wording.list(stopped.map(\.label))
      steps.append(.start("Start \(names). The cluster then recovers by itself and loses nothing."))
    }
    if !missing.isEmpty {
      let urls = Wording.printable(missing.flatMap(\.peerURLs).joined(separator: ", "))
      let condition = stopped.isEmpty ? "Check" : "If that is not the cause, check"
      steps.append(.init("\(condition) the network and the peer certificates: \(urls)"))
    }
    // The members that are out of sight may be the majority, and alive.
    let unasked = stopped.filter {
      $0.state == .down && !endpoints.contains(where: $0.isAdvertised)
    }
    let urls = unasked.compactMap(\.preferredURL).filter(ShellText.isPlain)
    if unasked.count >= quorumSize, !urls.isEmpty {
      let command = "martletctl status --endpoints \(urls.joined(separator: ","))"
      steps.append(.init("They may have a quorum among themselves. Ask them:", command))
    }
    // A member under repair rejects every candidate that may lack an acknowledged write.
    let repairing = voters.filter { $0.state == .up && $0.report?.isRepairing == true }
    let alive = voters.count - stopped.count - repairing.count
    let condition =
      stopped.isEmpty
      ? "no leader is elected to repair \(Wording.list(repairing.map(\.label)))"
      : "\(Wording.list(stopped.map(\.label))) can never return"
    if alive < quorumSize, let step = recoveryStep(condition: condition) { steps.append(step) }
    return steps
  }

  /// Continues from the intact member that has applied the most entries.
  private func recoveryStep(condition: String) -> Remedy? {
    func rank(_ member: MemberHealth) -> (UInt64, Int) {
      (member.report?.appliedIndex ?? 0, member.role == .voter ? 1 : 0)
    }
    let intact = members.filter { member in
      guard let report = member.report, !report.isRepairing else { return false }
      return !alarms.contains { $0.memberID == member.id && $0.alarm == .corrupt }
    }
    guard let survivor = intact.max(by: { rank($0) < rank($1) }) else { return nil }
    let start = "As a last resort, if \(condition), stop all members and "
    let loss = "The latest writes may be lost"
    guard let report = survivor.report, !report.dataDirectory.isEmpty else {
      return .init("\(start)start \(survivor.label) once with --force-new-cluster. \(loss).")
    }
    return .recover(
      "\(start)run this on the machine of \(survivor.label), the most advanced survivor. \(loss):",
      command: report.recoverCommand
    )
  }

  // MARK: Members

  /// With more voters, or with one, the successor adds no tolerance of a failure that a script could count on.
  var replacementProblems: [Problem] {
    guard awaitsSuccessor, hasQuorum, voters.count == 2, standby == nil else { return [] }
    let step = Remedy(
      "Stop no member until the new one has joined, and votes. To keep two members, revoke its token or remove it."
    )
    let summary: String = "the successor of a removed member does not vote yet"
    return [Problem(.replacementIncomplete, .warning, summary, [step])]
  }

  /// One for each member whose new connections fail.
  var handshakeProblems: [Problem] {
    members.compactMap { member in
      guard let failures = member.report?.handshakeFailures, let first = failures.first else {
        return nil
      }
      let names: String = Wording.list(failures.map { name(of: $0.memberID) }.sorted())
      let remedy = Remedy(
        "Restart no member yet. Check that the peer certificates of both sides allow serverAuth and clientAuth, have the right names, and come from an authority that the other side trusts. Corrected files take effect by themselves."
      )
      let summary = "\(member.label) cannot open new TLS connections to \(names)"
      return Problem(.peerHandshakeFailing, .warning, summary, cause: first.failure, [remedy])
    }
  }

  private func problem(with member: MemberHealth) -> Problem? {
    let subject = member.role == .voter ? member.label : "\(member.role.rawValue) \(member.label)"
    switch member.state {
    case .unknown:
      return nil
    case .notStarted:
      let step = Remedy.remove(
        member: argument(for: member),
        condition: "Start it. If it is not going to join,"
      )
      return Problem(
        .memberNotStarted,
        .warning,
        "\(subject) was added but has not started",
        [step]
      )
    case .down:
      if member.awaitsRepair { return repairProblem(subject) }
      let code: ProblemCode = member.fault?.kind.isOfTLS == true ? .peerTLSFailed : .memberDown
      let time = member.downTime.map { "has been down for \($0)" } ?? "is down"
      return Problem(
        code,
        .warning,
        "\(subject) \(time)",
        cause: member.failure,
        steps(forDown: member)
      )
    case .cutOff:
      let summary = "\(subject) is running but cut off from the others"
      return Problem(.memberCutOff, .warning, summary, cause: member.failure, [networkStep(member)])
    case .up:
      return problem(withRunning: member, subject)
    }
  }

  private func problem(withRunning member: MemberHealth, _ subject: String) -> Problem? {
    // `divergenceProblems` describes it.
    guard member.report?.divergence == nil else { return nil }
    if member.report?.isRepairing == true { return repairProblem(subject) }
    if member.report?.missingFile.isEmpty == false {
      return missingFilesProblem(of: member, subject)
    }
    if let failure = member.report?.diskFailure, !failure.isEmpty {
      var steps: [Remedy] = [
        .init("Free space on its disk, or repair the disk; it then recovers by itself.")
      ]
      if voters.count > 1, hasQuorum {
        steps.append(replacement(of: member, "If the disk is lost, stop the member; then"))
      }
      return Problem(
        .diskFailing,
        .warning,
        "\(subject) cannot write to its disk",
        cause: failure,
        steps
      )
    }
    if !member.failure.isEmpty {
      let summary = "\(name(of: observerID)) cannot connect to the peer port of \(subject)"
      return Problem(
        .peerLinkBroken,
        .warning,
        summary,
        cause: member.failure,
        [networkStep(member)]
      )
    }
    if let problem = readinessProblem(with: member, subject) { return problem }
    guard member.report?.leaderID == 0 else { return nil }
    return Problem(
      .memberLeaderless,
      .warning,
      "\(subject) does not hear from the leader",
      [networkStep(member)]
    )
  }

  private func repairProblem(_ subject: String) -> Problem {
    let condition = hasQuorum ? "" : " once there is a leader"
    let step = "It recovers by itself\(condition). Check its disk, which may be failing."
    return Problem(
      .memberRepairing,
      .warning,
      "\(subject) is repairing damaged files",
      [.init(step)]
    )
  }

  private func steps(forDown member: MemberHealth) -> [Remedy] {
    let kind: ConnectionFault.Kind = member.fault?.kind ?? .other
    if isManaged, kind == .unknownAuthority {
      let condition =
        "A member of another cluster responds at its address, as after a second `martlet init`. Stop that process; then"
      return [replacement(of: member, condition)]
    }
    if kind.isOfTLS {
      let pair = "\(member.label) and \(name(of: observerID))"
      return [
        .init("It is running, but TLS fails. Check the peer certificates and clocks of \(pair).")
      ]
    }
    let urls = Wording.printable(member.peerURLs.joined(separator: ", "))
    let check = "If it is running, check the network from \(name(of: observerID)) to \(urls)."
    let start: String =
      member.recentStarts >= Self.crashLoopStartsMin
      ? "It has restarted \(member.recentStarts) times within ten minutes. Find the cause in its log, or a lack of memory in the kernel's. Start it when that is removed."
      : "Start it."
    let first: [Remedy] =
      kind == .silent
      ? transferSteps + [.restart("Restart it if it hangs. \(check)")]
      : [.start("\(start) \(check)")]
    return first + [replacement(of: member, "If its machine or its disk is lost,")]
  }

  /// A snapshot can delay everything else on a slow link, and a restart of its receiver would discard it.
  private var transferSteps: [Remedy] {
    members.filter {
      $0.report?.operations.contains { Activity.Kind(rawValue: $0.kind) == .memberSnapshot } == true
    }
    .map {
      .init(
        "\($0.label) is sending a snapshot, which may be for it. Wait while that makes progress."
      )
    }
  }

  private func missingFilesProblem(of member: MemberHealth, _ subject: String) -> Problem {
    var steps: [Remedy] = [.init("If they were moved, move them back; it then recovers by itself.")]
    if voters.count > 1, hasQuorum {
      steps.append(replacement(of: member, "Otherwise stop the member; then"))
    } else {
      let url: String = ShellText.argument(member.preferredURL ?? "", or: "URL")
      steps.append(
        .init(
          "Otherwise do not stop it, because its open files may be the last copy. Save them, and restore that snapshot:",
          "martletctl snapshot save rescued.db --allow-stale --endpoints \(url)"
        )
      )
    }
    let summary = "\(subject) runs without its files"
    return Problem(.filesMissing, .warning, summary, cause: member.report?.diskFailure ?? "", steps)
  }

  private func replacement(of member: MemberHealth, _ condition: String) -> Remedy {
    let name: String = argument(for: member)
    return member.role == .learner
      ? .remove(member: name, condition: condition) : .replace(member: name, condition: condition)
  }

  private func networkStep(_ member: MemberHealth) -> Remedy {
    let urls = Wording.printable(member.peerURLs.joined(separator: ", "))
    return .init("Check the network to \(urls), and the peer certificates.")
  }
}

extension MemberHealth {
  /// `4 minutes`, `at least 4 minutes`; nil when it is unknown.
  var downTime: String? {
    downSeconds.map {
      (isDownTimeLowerBound ? "at least " : "") + Wording.duration(seconds: $0.magnitude)
    }
  }
}
