import MartletBase
package import MartletProto

// The progress of `martlet adopt`.
extension ClusterView {
  /// Whether an adopted member still serves by its own URLs and TLS flags.
  var hasOldAccess: Bool { members.contains(where: \.keepsOldAccess) }

  var adoptionProblems: [Problem] {
    guard hasOldAccess else { return [] }
    let waiting: [MemberHealth] = members.filter { !$0.isAdopted }
    if let next = waiting.first(where: { $0.report != nil }) {
      let count: Int = members.count - waiting.count
      let usesTLS: Bool = next.clientURLs.contains { $0.hasPrefix("https://") }
      let steps: [Remedy] = [
        .init("Print a token, as an administrator:", "martletctl member invite"),
        .init(
          "Run this on the machine of \(next.label)\(usesTLS ? ", with a free port" : ""):",
          "martlet adopt TOKEN \(next.directoryFlag)\(usesTLS ? " --client-port PORT" : "")"
        ),
        .restart("Restart \(next.label) with its usual command."),
      ]
      let summary = "\(count) of \(members.count) members are adopted, and the old access is open"
      return [Problem(.adoptionIncomplete, .note, summary, steps)]
    }
    let open: [MemberHealth] = members.filter(\.keepsOldAccess)
    let summary = "the old access is still open at \(Wording.list(open.map(\.label)))"
    guard waiting.isEmpty else {
      let step =
        "Start \(Wording.list(waiting.map(\.label))) before the adoption continues. Remove a member that is lost, and add its successor afterwards."
      return [Problem(.adoptionIncomplete, .note, summary, [.start(step)])]
    }
    var steps: [Remedy] = []
    if open.count == members.count {
      steps.append(
        .init(
          "Give every client a user with its permissions, and a certificate:",
          "martletctl user certificate NAME"
        )
      )
    }
    if open.count == members.count, !backups.isEmpty {
      steps.append(
        .init(
          "If a standby follows the backup, add a user with a password and the role root, who can promote it."
        )
      )
    }
    steps += [
      .init(
        "To end the old access, run this on the machine of \(open[0].label):",
        "martlet adopt --finish \(open[0].directoryFlag)"
      ),
      .restart("Restart \(open[0].label)."),
    ]
    return [Problem(.adoptionIncomplete, .note, summary, steps)]
  }
}

extension Martletpb.ClusterReportResponse {
  /// See `ClusterView.hasOldAccess`.
  package var hasOldAccess: Bool { ClusterView(self).hasOldAccess }
}

extension MemberHealth {
  fileprivate var keepsOldAccess: Bool {
    report?.safeguards?.flags.contains(where: \.isOldAccess) == true
  }

  fileprivate var isAdopted: Bool { report?.certificates.contains(where: \.renewsItself) == true }

  fileprivate var directoryFlag: String {
    "--data-dir \(ShellText.argument(report?.dataDirectory ?? "", or: "DIR"))"
  }
}

extension Martletpb.SafeguardFlag {
  /// Whether this is the entry with which a member reports its old access. It is not a flag of the server.
  var isOldAccess: Bool { name == "old-access" }
}
