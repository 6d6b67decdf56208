import MartletBase
import MartletProto

// Problems of members with encryption at rest: a lost key, and data that is still in plain text.
extension ClusterView {
  var encryptionProblems: [Problem] {
    members.flatMap { [keyProblem(of: $0), plainFileProblem(of: $0)].compactMap(\.self) }
  }

  private func keyProblem(of member: MemberHealth) -> Problem? {
    guard let failure = member.report?.safeguards?.keyFailure, !failure.isEmpty else { return nil }
    let step = Remedy.restart(
      "Put its key into that file, or restart it with the file that has the key. If the key is lost, save a snapshot before it stops."
    )
    let summary = "\(member.label) could not decrypt its data after a restart"
    return Problem(.encryptionKeyLost, .warning, summary, cause: failure, [step])
  }

  private func plainFileProblem(of member: MemberHealth) -> Problem? {
    guard let files = member.report?.safeguards?.plainFiles, !files.isEmpty else { return nil }
    // Files instead of their directories, which may also contain the member's log.
    let paths: [String] = files.map { ShellText.argument($0, or: "FILE") }
    let step = Remedy(
      "When you no longer need to return to etcd, run this on the machine of \(member.label):",
      "rm \(paths.joined(separator: " "))"
    )
    return Problem(
      .unencryptedEtcdFiles,
      .warning,
      "\(member.label) keeps files of etcd that are not encrypted",
      [step]
    )
  }
}
