import ArgumentParser
import MartletBackupFormat
import MartletBase
import MartletOfflineTools
import MartletReplica

import enum MartletFlags.PointInTime

struct BackupRestoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "restore",
    abstract: "Restore a backup to a new data directory, or to a snapshot file.",
    discussion: """
      Restores the keys, leases, users and roles as they were at --at or --rev, or at the end of the \
      backup. Restore the same point on each initial member of the new cluster, with its own --name. \
      By default, the revision is raised beyond all that clients can have seen, and the history is \
      marked compacted, so that Kubernetes and other watchers list their keys again. --bump-revision \
      sets an amount instead, and implies --mark-compacted.
      """
  )

  @OptionGroup var backup: BackupOptions

  @Option(
    help: ArgumentHelp(
      "Write a snapshot that etcd can restore, instead of a data directory. It is not encrypted.",
      valueName: "file"
    )
  )
  var snapshot: String?

  @OptionGroup var member: MemberOptions
  @OptionGroup var scratch: ScratchOptions
  @OptionGroup var output: OutputOptions

  func validate() throws {
    guard member.keepRevision || member.bumpRevision != 0 else {
      throw BadArguments(description: "--bump-revision must be above 0; or use --keep-revision")
    }
    guard snapshot == nil || !member.describesMember else {
      throw BadArguments(
        description: "--snapshot cannot be used with the flags of a member, such as --data-dir"
      )
    }
    guard snapshot != nil else { return }
    try member.plainText.checkSnapshot(
      hasKey: backup.backupKeyFile != nil || member.key.encryptionKeyFile != nil
    )
  }

  func run() throws {
    let format = try output.format()
    let limit = try backup.limit()
    var plan = member.plan
    plan.keyring = try member.key.keyring()
    if member.skipHashCheck {
      Output.note("note: --skip-hash-check has no effect; a backup is always verified")
    }
    try backup.withSource(keyring: plan.keyring) { source in
      let restore = BackupRestore(
        from: source,
        until: limit,
        bump: member.keepRevision ? .none : member.bumpRevision.map { .by($0) } ?? .automatic,
        ProgressDisplay.report(beside: format)
      )
      guard let snapshot else { return try restoreDirectory(restore, plan, format) }
      let (outcome, summary) = try restore.toSnapshot(snapshot, scratchParent: scratch.tempDir)
      let point = outcome.point
      summary.print("restored \(point.text) to \(snapshot)", point.figures, as: format)
      printNotes(outcome)
    }
  }

  private func restoreDirectory(
    _ restore: BackupRestore,
    _ plan: MemberPlan,
    _ format: WriteOutFormat
  ) throws {
    let (outcome, summary) = try restore.toDirectory(
      plan,
      keepsMembers: member.keepMembers,
      scratchParent: scratch.tempDir
    )
    let point = outcome.point
    member.print(summary, "restored \(point.text)", point.figures, as: format)
    printNotes(outcome)
    guard summary.memberCount > 1, backup.rev == nil, backup.at.map(Self.isRelative) ?? true else {
      return
    }
    let risk =
      backup.at == nil
      ? "If the old cluster still writes to the backup, its end moves"
      : "A relative time moves between the restores"
    Output.note(
      "warning: all members must restore the same point, and so print the same cluster ID. "
        + "\(risk); then restore every member with --at \(point.position.time)"
    )
  }

  /// Whether the text of `--at` is a duration.
  private static func isRelative(_ time: String) -> Bool {
    let now = Timestamp.now.milliseconds
    return (try? PointInTime.parse(time, now: now)) != (try? PointInTime.parse(time, now: now + 1))
  }

  private func printNotes(_ outcome: BackupRestore.Outcome) {
    backup.printWarnings(of: outcome.point)
    if let warning = outcome.credentialsWarning { Output.note("warning: \(warning)") }
    guard member.keepRevision || member.bumpRevision != nil else { return }
    let revision = outcome.point.position.revision.rawValue + Int64(member.bumpRevision ?? 0)
    guard member.keepRevision || revision < outcome.highestRevision.rawValue else { return }
    Output.note(
      "note: clients that have seen revisions above \(revision) would see different changes at those "
        + "revisions; omit \(member.keepRevision ? "--keep-revision" : "--bump-revision") to prevent this"
    )
  }
}
