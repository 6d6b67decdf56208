import MartletProto
import MartletTerminal

// Problems of the members' processes: their memory, their crashes and their background tasks.
extension ClusterView {
  /// The share of the limit that keys and leases may take; buffers and caches need the rest. The alert rule has the same.
  private static let dataMemoryPercentMax: Int128 = 40
  private static let crashesMin: UInt64 = 3

  var processProblems: [Problem] {
    members.flatMap { memoryProblems(of: $0) + crashProblems(of: $0) + taskProblems(of: $0) }
  }

  private func memoryProblems(of member: MemberHealth) -> [Problem] {
    guard let memory = member.report?.memory, let space = member.report?.space,
      memory.limitBytes > 0
    else { return [] }
    var problems: [Problem] = []
    let raise = Remedy.restart("If you can, give \(member.label) more memory, and restart it.")
    let percent: Int128 = Int128(space.memoryBytesUsed) * 100 / Int128(memory.limitBytes)
    if percent >= Self.dataMemoryPercentMax || space.isMemoryFull {
      let summary: String =
        space.isMemoryFull
        ? "keys and leases fill the memory of \(member.label), which rejects writes"
        : "keys and leases take \(percent) % of the memory limit of \(member.label)"
      let sizes: String =
        "live: \(ByteCount.text(space.liveMemoryBytes)), history: \(ByteCount.text(space.historyMemoryBytes)), allowed: \(ByteCount.text(space.memoryBytesMax))"
      let cause = "\(sizes), limit: \(ByteCount.text(memory.limitBytes))"
      problems.append(
        Problem(.memoryLow, .warning, summary, cause: cause, memorySteps(for: member))
      )
    }
    if memory.closedConnections > 0 {
      let summary =
        "\(member.label) has closed \(Wording.count(memory.closedConnections, "connection")) for lack of memory since it started"
      let find = Remedy(
        "Its log has the clients' addresses. Find those that read the most:",
        "martletctl top --by client --sort bytes-out --count 1"
      )
      problems.append(Problem(.connectionsClosed, .note, summary, [find, raise]))
    }
    return problems
  }

  /// A note, because no remedy could end it without another restart.
  private func crashProblems(of member: MemberHealth) -> [Problem] {
    guard let count = member.report?.recentCrashes, count >= Self.crashesMin else { return [] }
    let summary =
      "\(member.label) has restarted \(count) times within an hour after a crash or a kill"
    let remedy = Remedy(
      "Look for a crash report in its standard error. If there is none, check the kernel's log for a lack of memory, and the probes that may kill it."
    )
    return [Problem(.repeatedRestarts, .note, summary, [remedy])]
  }

  /// Without a quorum, every task fails that writes to the log.
  private func taskProblems(of member: MemberHealth) -> [Problem] {
    guard hasQuorum || standby != nil else { return [] }
    let remedy = Remedy("Remove the cause. The member retries by itself.")
    return (member.report?.failingTasks ?? []).map {
      Problem(
        .taskFailing,
        .warning,
        "a background task of \(member.label) keeps failing",
        cause: $0,
        [remedy]
      )
    }
  }
}
