import MartletBase
import MartletProto

// Members that have moved to another address, or whose disks were cloned.
extension ClusterView {
  var machineProblems: [Problem] {
    members.compactMap(copyProblem) + members.compactMap(addressProblem)
      + members.compactMap(portProblem)
  }

  private func portProblem(of member: MemberHealth) -> Problem? {
    guard let url = member.report?.unservedClientURLs.first else { return nil }
    let step = Remedy.restart(
      "Restart the member with a port of its --listen-client-urls in --advertise-client-urls."
    )
    return Problem(
      .clientURLUnserved,
      .warning,
      "\(member.label) advertises its peer port to clients, at \(Wording.printable(url))",
      [step]
    )
  }

  private func copyProblem(of member: MemberHealth) -> Problem? {
    let copies = members.flatMap { $0.report?.copies ?? [] }.filter { $0.memberID == member.id }
    if let waiting = copies.first, member.report == nil, !waiting.peerURLs.isEmpty {
      return moveProblem(of: member, to: waiting)
    }
    // The peers of a member that has just restarted reject it until they notice that the previous process has ended.
    guard let copy = copies.first, member.report != nil else { return nil }
    let host = Wording.printable(copy.host)
    let invite = isManaged ? "martletctl member invite" : "martletctl member add"
    let step = Remedy(
      "Stop the copy at \(host), and move its data directory aside; it may have newer writes. To use that machine, add it as a new member with `\(invite)`."
    )
    return Problem(
      .copyRunning,
      .warning,
      "a copy of \(member.label) is running at \(host)",
      [step]
    )
  }

  private func moveProblem(of member: MemberHealth, to copy: Martletpb.MemberCopy) -> Problem {
    let list = ShellText.argument(copy.peerURLs.joined(separator: ","), or: "URLS")
    let accept: Remedy =
      hasQuorum
      ? .init(
        "If the member has moved there, accept the copy. That fences the original:",
        "martletctl member update \(argument(for: member)) --peer-urls \(list)"
      )
      : .init(
        "If the member has moved there, delete the original, stop the copy, run this on its machine, and start it:",
        "martletutl confirm-move --data-dir DIRECTORY"
      )
    let summary = "a copy of \(member.label) waits at \(Wording.printable(copy.host))"
    return Problem(.copyWaiting, .warning, summary, [accept, .init("Otherwise stop the copy.")])
  }

  private func addressProblem(of member: MemberHealth) -> Problem? {
    guard let urls = member.report?.advertisedPeerURLs, !urls.isEmpty else { return nil }
    let list = ShellText.argument(urls.joined(separator: ","), or: "URLS")
    let step = Remedy(
      "Update the member list, or restart the member at its listed URL:",
      "martletctl member update \(argument(for: member)) --peer-urls \(list)"
    )
    let listed = Wording.printable(member.peerURLs.joined(separator: ", "))
    return Problem(
      .peerURLOutdated,
      .warning,
      "\(member.label) is listed at \(listed), but runs at another URL",
      [step]
    )
  }
}
