import MartletBase
import MartletProto

// Members with a second history, and the files that members keep for an operator.
extension ClusterView {
  /// One problem for each diverged member, with both choices.
  var divergenceProblems: [Problem] {
    members.compactMap { member in
      guard let report = member.report, let divergence = report.divergence else { return nil }
      let own = member.label
      let leader = name(of: divergence.leaderID)
      let steps: [Remedy] = [
        .resync(
          "Either keep the history of \(leader): stop \(own), run this on its machine, and start it. The writes that only \(own) has are then lost, but its files are kept:",
          command: "martletutl resync \(report.directoryFlag)"
        ),
        .recover(
          "Or keep the history of \(own), at revision \(divergence.revision): stop all members, run this on its machine, start it, and add the others as new members. The writes that only they have are then lost:",
          command: "\(report.recoverCommand) --yes"
        ),
      ]
      let summary = "\(own) and \(leader) have committed different histories"
      return Problem(
        .historiesDiverged,
        .critical,
        summary,
        cause: "\(own) reports: \(divergence.description)",
        steps
      )
    }
  }

  var keptFileProblems: [Problem] {
    members.flatMap { member -> [Problem] in
      guard let report = member.report else { return [] }
      return report.keptFiles.map { files in
        let name = ShellText.argument(files.name, or: "NAME")
        let step = Remedy(
          "They may hold writes that no member has. When you no longer need them, run this on the machine of \(member.label):",
          "martletutl set-aside delete \(name) \(report.directoryFlag)"
        )
        let summary =
          "\(member.label) keeps set-aside files"
          + (files.exposesData ? " that are not encrypted" : "")
        let cause = "\(files.name): \(files.reason)"
        return Problem(
          .filesSetAside,
          files.exposesData ? .warning : .note,
          summary,
          cause: cause,
          [step]
        )
      }
    }
  }
}

extension Martletpb.MemberReport {
  fileprivate var directoryFlag: String {
    "--data-dir \(ShellText.argument(dataDirectory, or: "DIRECTORY"))"
  }

  /// The command that makes this member a cluster of one.
  var recoverCommand: String {
    var command = "martletutl recover \(directoryFlag)"
    if !logDirectory.isEmpty {
      command += " --wal-dir \(ShellText.argument(logDirectory, or: "DIRECTORY"))"
    }
    if !encryptionKeyFile.isEmpty {
      command += " --encryption-key-file \(ShellText.argument(encryptionKeyFile, or: "FILE"))"
    }
    return command
  }
}
