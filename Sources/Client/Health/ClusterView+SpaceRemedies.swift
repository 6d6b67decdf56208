import MartletProto

// The steps that free space or memory. They follow from a member's account, so that the first one helps.
extension ClusterView {
  /// A compaction is the first step if it frees this share of what counts, in percent.
  private static let historyPercentMin: Int128 = 10

  /// `report` is that of the fullest member; nil if none is nearly full.
  func quotaSteps(for report: Martletpb.MemberReport?) -> [Remedy] {
    var steps: [Remedy] = freeingSteps(
      compactionHelps: report?.space.map {
        Self.compactionHelps(used: report?.dbBytesInUse ?? 0, live: $0.liveBytes)
      } ?? true,
      report
    )
    // Martlet's quota does not count the free pages of the file.
    if server == .etcd { steps.append(.init("Shrink the files:", "martletctl defrag --cluster")) }
    let compacts = server != .martlet || observer?.report?.autoCompactionMode.isEmpty == false
    if server == .martlet,
      members.allSatisfy({ $0.report == nil || $0.follows("quota-backend-bytes") })
    {
      let raise = "If that is not enough, run `martletctl setting set quota-backend-bytes SIZE`"
      let mode = compacts ? "" : ", or `martletctl setting set auto-compaction-mode space`"
      return steps + [.init("\(raise)\(mode).")]
    }
    let flags = compacts ? "" : ", or with --auto-compaction-mode space"
    let restart =
      "If that is not enough, restart each affected member with a larger --quota-backend-bytes"
    return steps + [.restart("\(restart)\(flags).")]
  }

  func memorySteps(for member: MemberHealth) -> [Remedy] {
    let raise = Remedy.restart("Or give \(member.label) more memory, and restart it.")
    let space: Martletpb.SpaceReport = member.report?.space ?? .init()
    // A member that is full with little in use holds deleted keys, such as those that the last compaction had to leave.
    let holdsRemains: Bool =
      space.isMemoryFull && space.memoryBytesUsed < space.memoryBytesMax / 10 * 9
      && Self.compactionHelps(
        used: space.liveMemoryBytes &+ space.historyMemoryBytes,
        live: space.liveMemoryBytes
      )
    let helps: Bool =
      holdsRemains || Self.compactionHelps(used: space.memoryBytesUsed, live: space.liveMemoryBytes)
    let keyBytes: Int64 = member.report?.memory?.keyIndexBytes ?? .max
    if !helps, keyBytes < space.liveMemoryBytes / 3 {
      let revoke = Remedy(
        "Most of it is leases. Revoke them, or stop the client that renews them and let them expire:",
        "martletctl top --by client --count 1"
      )
      return [revoke, raise]
    }
    return freeingSteps(compactionHelps: helps, member.report) + [raise]
  }

  private static func compactionHelps(used: Int64, live: Int64) -> Bool {
    (Int128(used) - Int128(live)) * 100 >= Int128(used) * historyPercentMin
  }

  private func freeingSteps(compactionHelps: Bool, _ report: Martletpb.MemberReport?) -> [Remedy] {
    guard compactionHelps else {
      let remedy: String =
        report?.autoCompactionMode == "space" ? "and delete keys" : "delete keys, and compact"
      let text: String = "Nearly all of it is live data. Find the largest prefixes, \(remedy):"
      return [.init(text, "martletctl usage")]
    }
    return [
      .init(
        "Discard the history, which includes deleted keys, unless you have just done so:",
        "martletctl compaction \(revision)"
      ),
      .init("Find the largest prefixes. If you delete keys, compact again:", "martletctl usage"),
    ]
  }
}
