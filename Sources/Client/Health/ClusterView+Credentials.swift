import MartletBase
import MartletProto

// Problems of a managed cluster's authorities and client certificates.
extension ClusterView {
  /// The most users or certificates that one problem names.
  private static let namedMax = 10

  /// `own` is the serial number of this client's certificate, which is reported separately.
  func credentialProblems(now: Int64, except own: String?) -> [Problem] {
    let lacking = members.compactMap(lackingCredentials)
    guard let authorities else { return lacking }
    let expiring = authorities.expiring.filter { $0.certificate?.serial != own }
      .compactMap { Problem($0, now: now) }.prefix(Self.namedMax)
    // A certificate that a standby has not seen may be in use at the primary.
    guard standby == nil else { return lacking + expiring.filter { $0.severity != .note } }
    return lacking + rotationProblems(authorities) + Array(expiring)
      + recoveryProblems(authorities)
  }

  /// They are also reported as down, but a restart alone does not help.
  var excludedMemberProblems: [Problem] {
    guard standby == nil else { return [] }
    return members.filter { authorities?.excludedIDs.contains($0.id) == true }.map { member in
      let condition = "If its machine may have been compromised, or it is a read replica,"
      let replace = Remedy.replace(member: argument(for: member), condition: condition)
      let copy = Remedy.editFiles(
        "Otherwise stop it, copy the file tls/authorities from a voter's data directory into its own, and start it."
      )
      return Problem(
        .rotationMissed,
        .warning,
        "\(member.label) has missed the rotation of the authorities",
        [replace, copy]
      )
    }
  }

  private func lackingCredentials(_ member: MemberHealth) -> Problem? {
    guard let failure = member.report?.credentialsFailure, !failure.isEmpty else { return nil }
    let generations = authorities?.state?.generations ?? []
    let voters = "Start the voters that are down. If no member has the keys any more, "
    let step: Remedy
    if standby != nil {
      step = .restart(
        "Set a recovery key on the primary if it has none, and restart the standby with that --recovery-key-file."
      )
    } else if generations.count > 1, authorities?.state?.active == generations.last?.number {
      step = .init(voters + "complete the rotation:", "martletctl authority retire")
    } else {
      step = .init(voters + "create new authorities:", "martletctl authority rotate")
    }
    return Problem(
      .credentialsMissing,
      .warning,
      "\(member.label) lacks credentials",
      cause: failure,
      [step]
    )
  }

  private func rotationProblems(_ report: Martletpb.AuthorityReport) -> [Problem] {
    guard let state = report.state, state.generations.count > 1 else { return [] }
    if state.isUrgent {
      let step = Remedy("Complete it:", "martletctl authority retire --force")
      return [
        Problem(
          .oldAuthoritiesTrusted,
          .warning,
          "a rotation after a theft is not complete, so the old authorities are still trusted",
          [step]
        )
      ]
    }
    guard state.active == state.generations.last?.number else {
      let names = Wording.list(report.awaitedIDs.map(name(of:)).sorted())
      let step = Remedy(
        "It continues when every member is running and can write to its disk. Remove any that is lost."
      )
      return [
        Problem(
          .rotationWaiting,
          .warning,
          "the rotation of the authorities waits for \(names.isEmpty ? "the leader" : names)",
          [step]
        )
      ]
    }
    var seen: Set<String> = []
    let users = report.outdated.compactMap(\.certificate?.user).filter { seen.insert($0).inserted }
      .sorted()
    let retire = Remedy("Then retire the old authorities:", "martletctl authority retire")
    guard let first = report.outdated.first(where: { $0.user == users.first }) else {
      return [
        Problem(
          .oldAuthoritiesTrusted,
          .note,
          "the old authorities are still trusted",
          [.init("Retire them:", "martletctl authority retire")]
        )
      ]
    }
    let others = users.count > Self.namedMax ? ["\(users.count - Self.namedMax) more"] : []
    let names = Wording.list(users.prefix(Self.namedMax).map(Wording.printable) + others)
    let issue = Remedy(
      "Clients that renew their certificates follow by themselves. Give each of the others a new certificate with the new ca.pem; `martletctl authority status` has the details. For an administrator, add --output-config FILE:",
      Problem.issueCommand(first)
    )
    return [
      Problem(
        .oldAuthoritiesTrusted,
        .note,
        "the old client authority is still used by \(names)",
        [issue, retire]
      )
    ]
  }

  private func recoveryProblems(_ report: Martletpb.AuthorityReport) -> [Problem] {
    guard report.state?.recoveryKey == nil, members.contains(where: { $0.report?.backup != nil })
    else { return [] }
    // The file's name is new after a rotation, so that a discarded key is not used again.
    let step = Remedy(
      "Otherwise every client needs a new certificate after a restore. Set a recovery key, and keep its file:",
      "martletctl authority recovery-key recovery-\(report.state?.active ?? 1).key"
    )
    return [
      Problem(
        .backupLacksAuthorities,
        .note,
        "the backup does not contain the certificate authorities",
        [step]
      )
    ]
  }
}
