import MartletBase
import MartletProto

// Problems of access control: disabled authentication, and members that lack a safeguard of their peers.
extension ClusterView {
  /// A flag that all members must have if one has it.
  private struct Safeguard {
    let flag: String
    /// The consequence of a missing flag, as in "c stores its data unencrypted".
    let effect: String
    /// The flags that must be set together with it.
    var companions: [String] = []
    /// The step that the operator must take before setting the flag.
    var preparation = ""
  }

  private static let copyFile = "Copy the file from the machine of"
  /// `--backup-url` and the backup's key have rules of their own.
  private static let safeguards = [
    Safeguard(
      flag: "encryption-key-file",
      effect: "stored data is not encrypted",
      preparation: copyFile
    ),
    Safeguard(flag: "audit-log", effect: "requests are not audited", companions: ["audit-reads"]),
    Safeguard(
      flag: "trusted-ca-file",
      effect: "client certificates are not verified",
      companions: ["client-cert-auth", "client-crl-file", "client-cert-allowed-hostname"],
      preparation: "It needs https client URLs, --cert-file and --key-file. \(copyFile)"
    ),
    Safeguard(flag: "client-cert-auth", effect: "client certificates do not identify users"),
    Safeguard(
      flag: "client-crl-file",
      effect: "revoked client certificates are accepted",
      preparation: copyFile
    ),
    Safeguard(flag: "client-cert-allowed-hostname", effect: "clients' host names are not checked"),
    Safeguard(
      flag: "peer-trusted-ca-file",
      effect: "peer certificates are not verified",
      companions: ["peer-crl-file", "peer-cert-allowed-cn", "peer-cert-allowed-hostname"],
      preparation: "It needs https peer URLs, --peer-cert-file and --peer-key-file. \(copyFile)"
    ),
    Safeguard(
      flag: "peer-crl-file",
      effect: "revoked peer certificates are accepted",
      preparation: copyFile
    ),
    Safeguard(flag: "peer-cert-allowed-cn", effect: "peers' Common Names are not checked"),
    Safeguard(flag: "peer-cert-allowed-hostname", effect: "peers' host names are not checked"),
  ]

  var accessProblems: [Problem] {
    adoptionProblems + authenticationProblems + missingSafeguardProblems + revocationProblems
      + auditedReadProblems + v2PrefixProblems
      + retentionProblems + members.flatMap(fileProblems) + encryptionProblems
  }

  /// etcd does not report its flags.
  private var reporting: [MemberHealth] { members.filter { $0.report?.safeguards != nil } }

  /// With etcd's flags, disabled authentication is the default.
  private var authenticationProblems: [Problem] {
    guard isManaged, isAuthDisabled, !hasOldAccess else { return [] }
    let step = Remedy("Enable it as an administrator:", "martletctl auth enable")
    let summary = "authentication is disabled, so every user can read and change all keys"
    return [Problem(.authenticationDisabled, .warning, summary, [step])]
  }

  private var missingSafeguardProblems: [Problem] {
    reporting.flatMap { (member: MemberHealth) -> [Problem] in
      var named: Set<String> = []
      // The members' TLS flags differ until all of them have ended the old access.
      if hasOldAccess {
        named = Set(Self.safeguards.map(\.flag)).subtracting(["encryption-key-file", "audit-log"])
      }
      return Self.safeguards.compactMap { (safeguard: Safeguard) -> Problem? in
        // A setting that is not in effect has rules of its own.
        guard member.flag(safeguard.flag) == nil, !named.contains(safeguard.flag),
          setting(safeguard.flag) == nil,
          safeguard.flag != "encryption-key-file" || setting("require-encryption") != "true",
          let model = reporting.first(where: { $0.flag(safeguard.flag) != nil })
        else { return nil }
        let flags = ([safeguard.flag] + safeguard.companions)
          .filter { member.flag($0) == nil }.compactMap { model.flag($0) }
        named.formUnion(flags.map(\.name))
        var steps: [Remedy] = []
        if !safeguard.preparation.isEmpty {
          let source = Wording.printable(flags[0].value)
          steps.append(.init("\(safeguard.preparation) \(model.label), where it is \(source)."))
        }
        let wanted = flags.map { $0.moved(from: model, to: member) }
        steps += settingSteps(for: member, wanted) ?? restartSteps(member, with: wanted)
        let summary = "\(safeguard.effect) at \(member.label), which lacks --\(safeguard.flag)"
        return Problem(.safeguardMissing, .warning, summary, steps)
      }
    }
  }

  private var revocationProblems: [Problem] {
    ["client-crl-file", "peer-crl-file"].flatMap { (name: String) -> [Problem] in
      let lists = reporting.compactMap { member in
        member.flag(name).map { (member: member, flag: $0) }
      }
      guard let newest = lists.max(by: { $0.flag.recency < $1.flag.recency }) else { return [] }
      return lists.filter { $0.flag.digest != newest.flag.digest }.map {
        (member, flag) -> Problem in
        let source = Wording.printable(newest.flag.value)
        let target = Wording.printable(flag.value)
        let step =
          "Copy \(source) from the machine of \(newest.member.label) to \(target) on the machine of \(member.label). No restart is needed."
        let summary =
          "the revocation list in --\(name) of \(member.label) differs from the newest one"
        return Problem(.revocationListsDiffer, .warning, summary, [.init(step)])
      }
    }
  }

  private var v2PrefixProblems: [Problem] {
    let name: String = "experimental-enable-v2v3"
    // Members of the previous release do not report this flag.
    guard let model = reporting.first(where: { $0.flag(name) != nil }) else { return [] }
    return reporting.filter {
      $0.version == model.version && $0.flag(name)?.digest != model.flag(name)?.digest
    }.map { member in
      let step = Remedy.restart("Restart the members with the same --\(name).")
      let summary: String = "\(member.label) has another prefix for v2 keys than \(model.label)"
      return Problem(.v2PrefixesDiffer, .warning, summary, [step])
    }
  }

  private var auditedReadProblems: [Problem] {
    let auditing = reporting.filter { $0.flag("audit-log") != nil }
    let flags = auditing.map { $0.flag("audit-reads") }
    guard Set(flags.map { $0?.digest }).count > 1, setting("audit-reads") == nil else { return [] }
    let all: Set<Substring> = Set(flags.flatMap { $0?.items ?? [] })
    let union = Martletpb.SafeguardFlag(
      name: "audit-reads",
      value: all.sorted().joined(separator: ",")
    )
    // The prefixes are withheld from users without the root role.
    let steps: [Remedy] =
      all.isEmpty
      ? [.init("Run martletctl status as an administrator to see the remedy.")]
      : auditing.filter { Set($0.flag("audit-reads")?.items ?? []) != all }
        .flatMap { restartSteps($0, with: [union]) }
    return [Problem(.auditReadsDiffer, .warning, "the members audit different reads", steps)]
  }

  private var retentionProblems: [Problem] {
    let uploading = reporting.filter { $0.role == .voter && $0.flag("backup-url") != nil }
    let flags = uploading.map { $0.flag("backup-retention") }
    guard Set(flags.map { $0?.digest }).count > 1, setting("backup-retention") == nil else {
      return []
    }
    let cause = zip(uploading, flags).map { "\($0.label): \($1?.value ?? "the default")" }
    let step = Remedy.restart(
      "Restart them with the same --backup-retention, or without it and use the setting of that name. Otherwise the shortest one applies whenever its member leads."
    )
    let summary = "the members keep the backup for different periods"
    return [
      Problem(
        .backupRetentionsDiffer,
        .warning,
        summary,
        cause: cause.joined(separator: ", "),
        [step]
      )
    ]
  }

  private func fileProblems(of member: MemberHealth) -> [Problem] {
    var problems: [Problem] = []
    if let failure = member.report?.safeguards?.reloadFailure, !failure.isEmpty {
      let step = Remedy(
        "Correct the file. Until then, no change of the port's revocation list or authorities takes effect."
      )
      let summary = "\(member.label) cannot reload its TLS files"
      problems.append(Problem(.tlsReloadFailed, .warning, summary, cause: failure, [step]))
    }
    if let failure = member.report?.auditRotationFailure, !failure.isEmpty {
      let step = Remedy(
        "Let the member create and rename files in the directory of --audit-log, with the group of that file. Or set audit-log-max-size to 0, as a setting or as its flag, and use logrotate."
      )
      let summary = "\(member.label) cannot rotate its audit log"
      problems.append(Problem(.auditRotationFailing, .warning, summary, cause: failure, [step]))
    }
    return problems
  }

  /// Nil unless settings can give the member an audit log with these flags, which needs no restart and reaches later members.
  private func settingSteps(
    for member: MemberHealth,
    _ flags: [Martletpb.SafeguardFlag]
  ) -> [Remedy]? {
    guard let file = flags.first, file.name == "audit-log",
      member.allowsSetting(path: file.value), flags.allSatisfy({ member.follows($0.name) })
    else { return nil }
    return flags.map { settingStep("Set it for all members:", $0.name, $0.value) }
  }

  private func restartSteps(
    _ member: MemberHealth,
    with flags: [Martletpb.SafeguardFlag]
  ) -> [Remedy] {
    let arguments = flags.map(\.argument).joined(separator: " ")
    return [
      .addFlags(
        arguments: arguments,
        member: member.label,
        dataDirectory: member.report?.dataDirectory ?? ""
      )
    ]
  }
}

extension MemberHealth {
  fileprivate func flag(_ name: String) -> Martletpb.SafeguardFlag? {
    report?.safeguards?.flags.first { $0.name == name }
  }
}

extension Martletpb.SafeguardFlag {
  /// `--name=value`, quoted for a shell.
  var argument: String {
    "--\(ShellText.argument(name, or: "FLAG"))=\(ShellText.value(value, or: "VALUE"))"
  }

  /// Orders revocation lists, whose issue times have a resolution of one second.
  var recency: (Int64, Int64) { (issued, revokedCount) }

  fileprivate var items: [Substring] { value.split(separator: ",") }

  /// A path in one member's data directory corresponds to the same path in the other's.
  fileprivate func moved(from model: MemberHealth, to member: MemberHealth) -> Self {
    guard let source = model.report?.dataDirectory, let target = member.report?.dataDirectory,
      value.hasPrefix("\(source)/"), !source.isEmpty
    else { return self }
    var copy = self
    copy.value = target + value.dropFirst(source.count)
    return copy
  }
}
