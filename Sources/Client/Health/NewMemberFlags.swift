package import MartletProto

/// The flags that a new member needs in order to protect data and access as the running members do.
package struct NewMemberFlags: Sendable {
  private var flags: [Martletpb.SafeguardFlag] = []
  /// The cluster's settings, which the new member gets without a flag.
  private var settings: [String: String] = [:]

  /// `martlet join` derives these.
  private static let derived: Set<String> = [
    "client-cert-auth", "trusted-ca-file", "peer-client-cert-auth", "peer-trusted-ca-file",
  ]

  /// Takes every flag that any member has, and of several revocation lists the newest.
  package init(_ report: Martletpb.ClusterReportResponse?, isReadReplica: Bool) {
    for setting in report?.settings ?? [] { settings[setting.name] = setting.value }
    if isReadReplica || report?.isBackupPaused == true { settings["backup-url"] = nil }
    for flag in (report?.members ?? []).flatMap(Self.flags) {
      if report?.isManaged == true, Self.derived.contains(flag.name) { continue }
      if settings[flag.name] != nil { continue }
      if flag.isOldAccess { continue }
      // A read replica never leads, so it uploads nothing.
      if isReadReplica, flag.name.hasPrefix("backup-") { continue }
      guard let index = flags.firstIndex(where: { $0.name == flag.name }) else {
        flags.append(flag)
        continue
      }
      if flags[index].recency < flag.recency { flags[index] = flag }
    }
  }

  private static func flags(of member: Martletpb.ObservedMember) -> [Martletpb.SafeguardFlag] {
    let safeguards: [Martletpb.SafeguardFlag] = member.report?.safeguards?.flags ?? []
    guard member.listed?.member?.isLearner != true else { return safeguards }
    let names: [String] = [SettingNames.quota] + SettingNames.compaction
    let space = (member.report?.settings?.values ?? []).filter {
      $0.source == .flag && names.contains($0.name)
    }
    return safeguards + space.map { .init(name: $0.name, value: $0.value) }
  }

  /// For a shell, each with a space before it.
  package var arguments: String { flags.map { " \($0.argument)" }.joined() }

  /// The files and settings that the operator must provide on the new machine.
  package var requirements: [String] {
    var lines: [String] = []
    let files = flags.filter { $0.name.hasSuffix("-file") }.map { Wording.printable($0.value) }
    if !files.isEmpty {
      lines.append("First copy \(Wording.list(files)) from a running member to the new machine.")
    }
    let url: String = settings["backup-url"] ?? flags.first { $0.name == "backup-url" }?.value ?? ""
    if url.hasPrefix("s3:") {
      lines.append("The backup also needs the AWS_* environment variables of the other members.")
    }
    let paths: [String] = [settings["backup-url"], settings["audit-log"]].compactMap(\.self)
      .filter { $0.hasPrefix("file:") || $0.hasPrefix("/") }.map { Wording.printable($0) }
    if !paths.isEmpty {
      lines.append("The new machine must be able to write \(Wording.list(paths)).")
    }
    let settable: [String] = flags.map(\.name).filter { $0 == "backup-url" || $0 == "audit-log" }
    if !settable.isEmpty {
      lines.append(
        "With `martletctl setting set`, new members get \(Wording.list(settable)) without a flag."
      )
    }
    return lines
  }
}
