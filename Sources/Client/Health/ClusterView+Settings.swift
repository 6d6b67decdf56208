import MartletBase
import MartletProto

// Problems of members that do not follow the cluster's settings, and remedies that use a setting.
extension ClusterView {
  /// A voter's own value of these affects the whole cluster: while it leads, or by its alarms and compactions.
  private static let sharedByVoters: Set<String> = [
    "backup-url", "backup-retention", "backup-verify-interval", "quota-backend-bytes",
    "auto-compaction-mode", "auto-compaction-retention",
  ]

  /// The cluster's value, which may be withheld; nil unless the setting is set.
  func setting(_ name: String) -> String? { settings.first { $0.name == name }?.value }

  var settingProblems: [Problem] {
    guard standby == nil else { return [] }
    return pausedBackupProblems + settings.flatMap { unusableProblems($0) + overrideProblems($0) }
  }

  /// The command that gives a value to all members without a flag of their own.
  func settingStep(_ text: String, _ name: String, _ value: String) -> Remedy {
    .init(
      text,
      "martletctl setting set \(ShellText.argument(name, or: "NAME")) \(ShellText.argument(value, or: "VALUE"))"
    )
  }

  private var pausedBackupProblems: [Problem] {
    guard isBackupPaused, let url = setting("backup-url"),
      voters.contains(where: { $0.setting("backup-url")?.problem.isEmpty == false })
    else { return [] }
    let steps: [Remedy] = [
      settingStep(
        "If the original cluster is gone for good, resume the backup:",
        "backup-url",
        url
      ),
      .init(
        "If this is a copy, set another URL instead, or run `martletctl setting unset backup-url`."
      ),
    ]
    let summary = "the backup is paused, because this cluster was restored, recovered or promoted"
    return [Problem(.backupPaused, .warning, summary, steps)]
  }

  /// One problem for each cause.
  private func unusableProblems(_ setting: Martletpb.Setting) -> [Problem] {
    guard setting.name != "backup-url" || !isBackupPaused else { return [] }
    let name: String = Wording.printable(setting.name)
    let causes: [String] = members.compactMap { $0.setting(setting.name)?.problem }
    return Set(causes).subtracting([""]).sorted().map { cause in
      let affected = members.filter { $0.setting(setting.name)?.problem == cause }
      let names: String = Wording.list(affected.map(\.label))
      guard name != "require-encryption" else {
        let step = "Restart \(names) with --encryption-key-file, or unset require-encryption."
        let summary = "the cluster requires encryption, but the data of \(names) is not encrypted"
        return Problem(.encryptionMissing, .warning, summary, [.restart(step)])
      }
      let step =
        "Remove the cause at \(names); a change of flags or variables needs a restart. Or choose another value with `martletctl setting set \(ShellText.argument(setting.name, or: "NAME"))`."
      let summary = "the setting \(name) is not in effect at \(names)"
      return Problem(.settingUnusable, .warning, summary, cause: cause, [.restart(step)])
    }
  }

  private func overrideProblems(_ setting: Martletpb.Setting) -> [Problem] {
    let name: String = Wording.printable(setting.name)
    return members.compactMap { (member: MemberHealth) -> Problem? in
      guard let own = member.setting(setting.name), own.overrides else { return nil }
      let matters: Bool =
        Self.sharedByVoters.contains(name) && member.role != .readReplica
        || name == "audit-reads" || (name == "audit-log" && own.value.isEmpty)
      let texts: [String] = [own.value, setting.value].map { $0.isEmpty ? "none" : $0 }
      let cause = name == "audit-reads" ? "" : "flag: \(texts[0]), setting: \(texts[1])"
      let summary = "a flag of \(member.label) overrides the setting \(name)"
      return Problem(
        .settingOverridden,
        matters ? .warning : .note,
        summary,
        cause: cause,
        removal(name, member)
      )
    }
  }

  func removal(_ flag: String, _ member: MemberHealth) -> [Remedy] {
    [.removeFlag(flag, member: member.label, dataDirectory: member.report?.dataDirectory ?? "")]
  }
}

extension MemberHealth {
  /// Nil if the member does not report its settings.
  func setting(_ name: String) -> Martletpb.EffectiveSetting? {
    report?.settings?.values.first { $0.name == name }
  }

  /// Whether the member would follow the cluster's value.
  func follows(_ name: String) -> Bool { setting(name).map { $0.source != .flag } ?? false }

  /// Whether its `--setting-dirs` contain the path.
  func allowsSetting(path: String) -> Bool {
    (report?.settings?.directories ?? []).contains { directory in
      path.split(separator: "/").starts(with: directory.split(separator: "/"))
    }
  }
}
