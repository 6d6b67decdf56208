import ArgumentParser
import MartletMemberFiles
import MartletOfflineTools

/// The flags for a member whose data directory is made from a snapshot or a backup.
struct MemberOptions: ParsableArguments {
  @Flag(
    help: """
      Keep the members and member IDs from the snapshot instead of using --initial-cluster. --name \
      selects the member to restore.
      """
  )
  var keepMembers = false

  @Option(help: "The data directory to create (default: NAME.etcd, as for the server).")
  var dataDir = ""

  @Option(help: "A separate directory for the log. The data directory gets a symbolic link to it.")
  var walDir = ""

  @Option(help: "Human-readable name for this member.")
  var name = "default"

  @Option(help: "Initial cluster configuration for restore bootstrap.")
  var initialCluster = "default=http://localhost:2380"

  @Option(help: "Initial cluster token for the cluster during restore bootstrap.")
  var initialClusterToken = "etcd-cluster"

  @Option(help: "List of this member's peer URLs to advertise to the rest of the cluster.")
  var initialAdvertisePeerUrls = "http://localhost:2380"

  @Option(
    help: "Accepted for compatibility with etcdutl and ignored: the memory map grows automatically."
  )
  var initialMemoryMapSize: UInt64 = 0

  @Flag(help: "Ignore snapshot integrity hash value (required if copied from data directory).")
  var skipHashCheck = false

  @Flag(help: "Keep the revision and the history, instead of raising it and marking it compacted.")
  var keepRevision: Bool = false

  @Option(help: "How much to increase the latest revision after restore, instead of the default.")
  var bumpRevision: UInt64?

  @Flag(
    help: """
      Mark the latest revision after restore as the point of scheduled compaction (required if \
      --bump-revision > 0, disallowed otherwise).
      """
  )
  var markCompacted = false

  @OptionGroup var key: KeyOptions
  @OptionGroup var plainText: PlainTextOption

  /// Whether a flag about the member or its directories differs from its default.
  var describesMember: Bool {
    let usual = MemberPlan(dataDirectory: "")
    return keepMembers || !dataDir.isEmpty || !walDir.isEmpty || name != usual.name
      || initialCluster != usual.initialCluster || initialClusterToken != usual.initialClusterToken
      || initialAdvertisePeerUrls != usual.advertisePeerURLs
  }

  func validate() throws {
    guard !keepRevision || (bumpRevision ?? 0 == 0 && !markCompacted) else {
      throw BadArguments(
        description: "--keep-revision cannot be used with --bump-revision or --mark-compacted"
      )
    }
  }

  /// The rule of etcdutl, for the commands that restore a snapshot.
  func checkBump() throws {
    guard (bumpRevision ?? 0 > 0) == markCompacted else {
      throw BadArguments(description: "--mark-compacted required if --bump-revision > 0")
    }
  }

  var plan: MemberPlan {
    var plan = MemberPlan(dataDirectory: dataDir.isEmpty ? "\(name).etcd" : dataDir)
    plan.logDirectory = walDir.isEmpty ? nil : walDir
    plan.name = name
    plan.initialCluster = initialCluster
    plan.initialClusterToken = initialClusterToken
    plan.advertisePeerURLs = initialAdvertisePeerUrls
    plan.skipsHashCheck = skipHashCheck
    plan.allowsPlainText = plainText.unencrypted
    // For etcdutl, 0 is the default.
    plan.bumpsRevisionBy = bumpRevision ?? 0
    plan.marksCompacted = plan.bumpsRevisionBy > 0
    plan.raisesRevision = !keepRevision && !plan.marksCompacted
    return plan
  }

  /// Makes the data directory from a snapshot, and prints what is in it.
  func restore(_ file: String, _ format: WriteOutFormat) throws {
    var plan = plan
    plan.keyring = try key.keyring()
    // Installs the handlers, because the restore creates files before its first progress report.
    try SignalHandler.check()
    let summary = try SnapshotRestore.run(
      SnapshotSource(path: file),
      plan,
      keepsMembers: keepMembers,
      ProgressDisplay.report(beside: format)
    )
    print(summary, "restored \(file)", as: format)
  }

  /// `action` begins the simple format, and `extra` ends the others.
  func print(
    _ summary: RestoreSummary,
    _ action: String,
    _ extra: [Figure] = [],
    as format: WriteOutFormat
  ) {
    let compacted = summary.compacted >= 0 ? ", compacted \(summary.compacted)" : ""
    let stored = summary.revisionCount.map { ", \($0) stored revisions" } ?? ""
    let raise: String =
      plan.raisesRevision ? "\nits first start raises the revision, and compacts the history" : ""
    let text = """
      \(action) to \(plan.dataDirectory): revision \(summary.revision)\(compacted)\(stored), \
      \(summary.leaseCount) leases, \(summary.userCount) users, \(summary.roleCount) roles, \
      authentication \(summary.isAuthEnabled ? "on" : "off")
      member \(summary.memberID) (\(name)) of cluster \(summary.clusterID)\(raise)
      """
    let figures: [Figure?] = [
      Figure("revision", "Revision", "revision", summary.revision),
      Figure("compacted", "Compacted", "compacted", summary.compacted),
      summary.revisionCount.map { Figure("stored", "Stored revisions", "storedRevisions", $0) },
      Figure("leases", "Leases", "leases", summary.leaseCount),
      Figure("users", "Users", "users", summary.userCount),
      Figure("roles", "Roles", "roles", summary.roleCount),
      Figure("auth", "Auth enabled", "authEnabled", .flag(summary.isAuthEnabled)),
      Figure("member", "Member", "member", .text("\(summary.memberID)")),
      Figure("cluster", "Cluster", "cluster", .text("\(summary.clusterID)")),
    ]
    Output.print(figures + extra, as: format, simple: text)
    if summary.alarmCount > 0 {
      Output.note("note: \(summary.alarmCount) alarms of the old cluster were not restored")
    }
  }
}
