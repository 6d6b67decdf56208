import MartletBase
import MartletProto
import MartletRPC

// The state and the problems of the continuous backup, and of a standby.
extension ClusterView {
  /// A backup that works is less than a second behind, in addition to its upload interval.
  private static let backupLagMillisecondsMax: Int64 = 10_000
  /// A new leader finds the backup's restore point within this time.
  private static let firstListingMilliseconds: Int64 = 2000
  /// A standby lists its backup within this time after its poll interval.
  private static let listingAgeMillisecondsMax: Int64 = 30_000
  private static let intervalMillisecondsMax: Int64 = 30_000

  // MARK: The backup

  var backups: [(member: MemberHealth, report: Martletpb.BackupReport)] {
    members.compactMap { member in member.report?.backup.map { (member, $0) } }
  }

  /// The leader, if it has a backup target.
  var uploader: (member: MemberHealth, report: Martletpb.BackupReport)? {
    backups.first { $0.member.id == leaderID && $0.report.isUploading }
  }

  /// Empty when no member has a backup target.
  var backupLines: [String] {
    guard let (member, report) = uploader else {
      return backups.prefix(1).flatMap { [Wording.printable($0.report.url), "no member uploads"] }
    }
    var facts = [report.latest.map { "written up to \($0.text)" } ?? "no known restore point"]
    if let earliest = report.earliest { facts.append("begins at \(earliest.text)") }
    if report.lagMilliseconds >= 2000 { facts.append("\(report.lagText) behind") }
    if report.keyFingerprint != 0 { facts.append("encrypted") }
    facts.append("uploaded by \(member.label)")
    return [Wording.printable(report.url), facts.joined(separator: ", "), report.verificationText]
  }

  var backupProblems: [Problem] {
    guard !backups.isEmpty else { return [] }
    return unconfiguredProblems + backupKeyProblems + failureProblems + uploadProblems
      + verificationProblems + mismatchProblems + roleProblems
  }

  private var unconfiguredProblems: [Problem] {
    let lacking = voters.filter { $0.report != nil && $0.report?.backup == nil }
    // A setting that is not in effect has rules of its own.
    guard !lacking.isEmpty, setting("backup-url") == nil,
      let url = (uploader ?? backups.first)?.report.targetURL
    else {
      return []
    }
    let names = Wording.list(lacking.map(\.label))
    let summary =
      lacking.contains { $0.id == leaderID }
      ? "nothing is backed up: the leader \(name(of: leaderID ?? 0)) has no --backup-url"
      : "the backup stops if leadership moves to \(names), without --backup-url"
    let isSettable: Bool = lacking.allSatisfy { member in
      member.follows("backup-url")
        && (url.hasPrefix("s3:")
          || member.allowsSetting(path: String(url.dropFirst("file:".count))))
    }
    if isSettable {
      return [
        Problem(
          .backupNotConfigured,
          .warning,
          summary,
          [settingStep("Set it for all members:", "backup-url", url)]
        )
      ]
    }
    let step =
      "Restart \(names) with --backup-url \(ShellText.argument(url, or: "URL")), and with the same key."
    return [Problem(.backupNotConfigured, .warning, summary, [.restart(step)])]
  }

  /// One problem for each cause.
  private var failureProblems: [Problem] {
    let failing = backups.filter { !$0.report.failure.isEmpty && !$0.report.lacksKey }
    var seen: Set<String> = []
    return failing.map(\.report.failure).filter { seen.insert($0).inserted }.map { failure in
      let affected = failing.filter { $0.report.failure == failure }
      let names = Wording.list(affected.map(\.member.label))
      let leader = affected.first { $0.member.id == uploader?.member.id }?.report
      let lag = leader.flatMap { $0.lagMilliseconds >= 2000 ? " and is \($0.lagText) behind" : nil }
      return Problem(
        .backupFailing,
        .warning,
        leader == nil ? "\(names) cannot use the backup's target" : "the backup fails\(lag ?? "")",
        cause: failure,
        Self.remedy(for: affected[0].report, at: names)
      )
    }
  }

  private static func remedy(for report: Martletpb.BackupReport, at names: String) -> [Remedy] {
    if report.isDisplaced {
      return [
        .init("Wait a minute. The backup continues unless the original member still writes it."),
        .init("If this is a clone, give it another backup URL now."),
      ]
    }
    if report.hasWrongTarget {
      return [
        .init(
          "Check the target at \(names): it must be mounted, and the same for all members. The backup then continues by itself."
        ),
        .init(
          "If its content is lost for good, use another backup URL, or create the file or folder that it lacks, empty."
        ),
      ]
    }
    return [
      .init(
        "Check the target, its free space, the network, and the credentials and permissions of \(names). The backup then continues by itself."
      )
    ]
  }

  private var uploadProblems: [Problem] {
    guard let (member, report) = uploader, report.failure.isEmpty else { return [] }
    if report.needsBase {
      let summary =
        report.latest.map { "the backup ends at \($0.text) until a new base snapshot is uploaded" }
        ?? "the backup has no base snapshot yet"
      let step = "\(member.label) is uploading one. If this persists or recurs, check its log."
      return [Problem(.backupNeedsBase, .warning, summary, [.init(step)])]
    }
    let interval = min(max(report.uploadIntervalMilliseconds, 0), Self.intervalMillisecondsMax)
    guard report.lagMilliseconds >= Self.backupLagMillisecondsMax + interval else {
      guard report.latest == nil, report.lagMilliseconds >= Self.firstListingMilliseconds else {
        return []
      }
      let step: String =
        "\(member.label) has yet to read the target. If this persists, check the target and the network."
      return [
        Problem(.backupBehind, .warning, "the backup has no known restore point", [.init(step)])
      ]
    }
    let step = Remedy(
      "Check the speed of the target, and of the network from \(member.label). If the changes exceed --backup-buffer-bytes, the backup gets a gap and a new base snapshot."
    )
    return [Problem(.backupBehind, .warning, "the backup is \(report.lagText) behind", [step])]
  }

  private var mismatchProblems: [Problem] {
    let voting = backups.filter { $0.member.role == .voter }
    var problems: [Problem] = []
    if Set(voting.map(\.report.targetURL)).count > 1, setting("backup-url") == nil {
      let urls = voting.map { "\($0.member.label): \($0.report.targetURL)" }.joined(separator: ", ")
      let step = Remedy.restart(
        "Restart them with the same --backup-url, or without it and use the setting of that name. Otherwise the latest backup moves with the leader."
      )
      problems.append(
        Problem(
          .backupURLsDiffer,
          .warning,
          "the members have different backup URLs",
          cause: urls,
          [step]
        )
      )
    }
    if Set(voting.map(\.report.keyFingerprint)).count > 1 {
      let keys = voting.map { "\($0.member.label): \($0.report.keyText ?? "none")" }
      let step = Remedy.restart(
        "Put the same key into their key files, or restart them with the same --backup-key-file. Otherwise each new leader uploads a base snapshot, and a restore needs its key."
      )
      let cause = keys.joined(separator: ", ")
      problems.append(
        Problem(
          .backupKeysDiffer,
          .warning,
          "the members have different backup keys",
          cause: cause,
          [step]
        )
      )
    }
    return problems
  }

  // MARK: A standby

  /// Nil unless the observer is a standby, which has neither peers nor a leader.
  var standby: Martletpb.StandbyReport? { observer?.report?.standby }

  var standbyLines: [String] {
    guard let standby else { return [] }
    var facts = [standby.applied.map { "at \($0.text)" } ?? "loading"]
    let behind = Int128(standby.available?.revision ?? 0) - Int128(standby.applied?.revision ?? 0)
    if behind > 0 { facts.append("\(Wording.count(behind, "revision")) behind the backup") }
    return [Wording.printable(standby.url), facts.joined(separator: ", ")]
  }

  var standbyProblems: [Problem] {
    guard let standby else { return [] }
    var problems: [Problem] = []
    let check = Remedy(
      "Check the target, the credentials and the key, and the standby's log. It serves its last state meanwhile."
    )
    let interval = min(max(standby.pollIntervalMilliseconds, 0), Self.intervalMillisecondsMax)
    if !standby.failure.isEmpty {
      let summary = "the standby cannot follow the backup"
      let restart = Remedy.restart(
        "If the backup needs another key or release, restart the standby with that --backup-key-file and an --encryption-key-file, or upgrade it."
      )
      let steps: [Remedy] = standby.cannotRead ? [check, restart] : []
      problems.append(
        Problem(
          .standbyNotFollowing,
          .warning,
          summary,
          cause: standby.failure,
          steps + standby.remedy
        )
      )
    } else if standby.listedMillisecondsAgo >= Self.listingAgeMillisecondsMax + interval {
      let age = Wording.duration(seconds: standby.listedMillisecondsAgo.magnitude / 1000)
      let summary = "the standby has not listed the backup for \(age)"
      problems.append(Problem(.standbyNotFollowing, .warning, summary, [check]))
    }
    if standby.failure.isEmpty {
      problems += Self.roleProblems(of: "the standby", cause: standby.renewalFailure)
    }
    if let failure = observer?.report?.diskFailure, !failure.isEmpty {
      let step = Remedy("Free space on its disk, or repair the disk.")
      problems.append(
        Problem(
          .diskFailing,
          .warning,
          "the standby cannot write to its disk",
          cause: failure,
          [step]
        )
      )
    }
    return problems
  }
}

extension Martletpb.StandbyReport {
  /// How the standby gets back to its primary's backup.
  fileprivate var remedy: [Remedy] {
    let url = "--standby-of set to the backup URL that `martletctl status` prints at the primary"
    if needsReload {
      return [
        .init(
          "When the primary is Healthy, start the standby with an empty data directory, and \(url)."
        )
      ]
    }
    return [
      .init(
        "Make sure that the primary runs, and has a working backup. If it is lost, promote the standby."
      ),
      .restart(
        "If the backup has moved, restart the standby with \(url). Another history needs an empty data directory."
      ),
    ]
  }
}

extension Assessment {
  static let lockedStandbySteps: [Remedy] = [
    .init("Use --user, or --cert and --key. A promotion needs the role root."),
    .init(
      "If no such user has a password, as after `martlet adopt`, run `martletctl user add NAME` and `martletctl user grant-role NAME root` at the primary."
    ),
    .init(
      "If the primary is lost as well, restore its backup with `martletutl backup restore`, and start it with `martlet init --keep-data`."
    ),
  ]
}

extension Martletpb.BackupReport {
  /// The value of `--backup-url`: the URL without the history.
  fileprivate var targetURL: String {
    guard let slash = url.lastIndex(of: "/"), url[slash...].hasPrefix("/history-"),
      url[slash...].count == "/history-".count + 16
    else { return url }
    return String(url[..<slash])
  }

  fileprivate var lagText: String { Wording.duration(seconds: lagMilliseconds.magnitude / 1000) }

  /// The key's fingerprint; nil without encryption.
  var keyText: String? { keyFingerprint == 0 ? nil : String(keyFingerprint, radix: 16) }
}

extension Martletpb.StreamPosition {
  var timeText: String { Timestamp(milliseconds: time).description }

  var text: String { "revision \(revision) (\(timeText))" }
}
