import MartletBase
import MartletProto

// Whether the backup is known to be restorable, and with which key.
extension ClusterView {
  /// A verification is overdue after twice its interval and this time, which allows for a large store.
  private static let verificationGraceMilliseconds: Int128 = 3_600_000

  var verificationProblems: [Problem] {
    guard let (member, report) = uploader, let verification = report.verification else { return [] }
    let wait = Remedy(
      "Wait until \(member.label) has read the backup back. If this persists, check its log."
    )
    if verification.failures > 0 {
      let steps: [Remedy] = [
        .init("Wait until \(member.label) has uploaded and verified a new base snapshot."),
        .init(
          "Find out what has changed the target's objects. `martletutl backup verify` lists the damaged ones."
        ),
      ]
      let summary = "the verification of the backup has failed"
      return [Problem(.backupDamaged, .warning, summary, cause: verification.doubt, steps)]
    }
    // These conditions are reported as separate problems, and must be resolved first.
    guard report.failure.isEmpty, !report.needsBase else { return [] }
    if !verification.doubt.isEmpty {
      let summary = "the backup's new base snapshot has not been verified yet"
      return [Problem(.backupUnverified, .warning, summary, cause: verification.doubt, [wait])]
    }
    guard verification.intervalMilliseconds > 0 else {
      let restart = Remedy.restart(
        "Restart \(member.label) with --backup-verify-interval=1d. For a managed member, pass it to martlet init or join."
      )
      let name = "backup-verify-interval"
      let step = member.follows(name) ? settingStep("Verify it daily:", name, "1d") : restart
      return [
        Problem(.backupVerificationOff, .note, "the backup is neither verified nor pruned", [step])
      ]
    }
    guard let last = verification.last else {
      return [Problem(.backupUnverified, .warning, "the backup has not been verified yet", [wait])]
    }
    let ageMax = 2 * Int128(verification.intervalMilliseconds) + Self.verificationGraceMilliseconds
    if Int128(verification.ageMilliseconds) > ageMax {
      let summary = "the backup has not been verified for \(verification.ageText)"
      return [Problem(.backupUnverified, .warning, summary, [wait])]
    }
    guard !last.limitation.isEmpty else { return [] }
    let step = Remedy(
      "Give \(member.label) the space or memory that it lacks, or run `martletutl backup verify` on another machine regularly."
    )
    let summary = "the backup was read back, but not rebuilt"
    return [Problem(.backupNotRebuilt, .note, summary, cause: last.limitation, [step])]
  }

  var backupKeyProblems: [Problem] {
    backups.flatMap { member, report in
      var problems: [Problem] = []
      if report.lacksKey {
        let step = Remedy.restart(
          "Restart \(member.label) with the backup's key in --backup-key-file or --encryption-key-file. For a backup without encryption, give all members another --backup-url."
        )
        let summary = "the backup fails: \(member.label) has no key"
        problems.append(
          Problem(.backupKeyMissing, .warning, summary, cause: report.failure, [step])
        )
      }
      if !report.keyProblem.isEmpty {
        let step = Remedy.restart(
          "Put the current key into that file, or restart \(member.label) with the file that has it. Keep the earlier key."
        )
        let summary = "\(member.label) encrypts the backup with a key that may be outdated"
        problems.append(
          Problem(.backupKeyOutdated, .warning, summary, cause: report.keyProblem, [step])
        )
      }
      if report.lostKeyFingerprint != 0 {
        let step = Remedy.restart(
          "Restart the members once with --backup-key-file CURRENT,EARLIER. If the earlier key is lost, this ends when those points expire."
        )
        let summary: String = "the current key does not restore the backup's earlier points"
        let cause: String = "they need the key \(String(report.lostKeyFingerprint, radix: 16))"
        problems.append(Problem(.backupKeyLost, .warning, summary, cause: cause, [step]))
      }
      return problems
    }
  }
}

extension Martletpb.BackupReport {
  /// Says "restorable" only of a backup that was read back, and is not in doubt.
  var verificationText: String {
    guard let verification, let position = verification.last?.position else {
      return "not verified"
    }
    return verification.doubt.isEmpty
      ? "restorable; last verified \(verification.ageText) ago, at \(position.text)"
      : "in doubt; last verified \(verification.ageText) ago, at revision \(position.revision)"
  }
}

extension Martletpb.VerificationReport {
  fileprivate var ageText: String { Wording.duration(seconds: ageMilliseconds.magnitude / 1000) }
}
