import MartletProto
import MartletTerminal

// Problems of alarms, space, certificates, clocks and versions.
extension ClusterView {
  /// The share of the quota at which a member logs its first warning.
  private static let quotaPercentMax = 80
  private static let diskFreeBytesMin: Int64 = 128 << 20
  /// Well above the time that the collection of reports takes.
  private static let clockSkewSecondsMax: UInt64 = 5

  // MARK: Alarms and space

  var alarmProblems: [Problem] {
    var problems = agreementProblems
    let disarm = "martletctl alarm disarm"
    if let names = names(with: .nospace) {
      let short: MemberHealth? = shortOfMemory
      var cause: String = short.map { "keys and leases fill the memory of \($0.label)" } ?? ""
      var steps: [Remedy] = short.map(memorySteps) ?? quotaSteps(for: fullest?.report)
      let lastStep = Remedy("Then disarm the alarm if it is still raised:", disarm)
      steps.append(lastStep)
      let absent: [String] = voters.filter { $0.report == nil }.map(\.label)
      if short == nil, fullest == nil, members.contains(where: { $0.report?.space != nil }) {
        if isNoSpaceOfAbsentMembers {
          cause = "a member clears only its own alarm, and those that respond have space"
          steps = [.init("Start \(names), or disarm the alarm:", disarm)]
        } else if !absent.isEmpty {
          cause =
            "the members that respond have space, but also reject growth for a voter that is down"
          let raise: String =
            "If \(Wording.list(absent)) had less memory than the others, start it with more, remove it, or delete keys."
          steps = [.init(raise), lastStep]
        }
      }
      let summary = "the NOSPACE alarm is raised for \(names)"
      problems.append(Problem(.alarmNoSpace, .critical, summary, cause: cause, steps))
    }
    return problems
  }

  /// The members for which an alarm is raised; nil when there is none.
  func names(with type: Etcdserverpb.AlarmType) -> String? {
    let ids = alarms.filter { $0.alarm == type }.map(\.memberID)
    guard !ids.isEmpty else { return nil }
    return Wording.list(ids.map { $0 == 0 ? "the cluster" : name(of: $0) }.sorted())
  }

  var spaceProblems: [Problem] {
    var problems: [Problem] = []
    let full = members.filter { $0.quotaPercent ?? 0 >= Self.quotaPercentMax }
    if names(with: .nospace) == nil, let percent = full.compactMap(\.quotaPercent).max() {
      // All members store the same data, but their quotas may differ.
      let isAll = full.count == members.count { $0.report != nil }
      let store = isAll ? "the store" : "the store of \(Wording.list(full.map(\.label)))"
      let effect = percent >= 100 ? " and rejects writes" : ""
      let summary = "\(store) uses \(percent) % of its quota\(effect)"
      problems.append(Problem(.quotaLow, .warning, summary, quotaSteps(for: fullest?.report)))
    }
    return problems + diskSpaceProblems
  }

  var diskSpaceProblems: [Problem] {
    var problems: [Problem] = []
    for member in members {
      guard let report = member.report, report.diskFailure.isEmpty,
        (0..<Self.diskFreeBytesMin).contains(report.diskFreeBytes)
      else { continue }
      let free = ByteCount.text(report.diskFreeBytes)
      let directory = Wording.printable(report.dataDirectory)
      let step = Remedy("Free space on the file system of \(directory).")
      problems.append(
        Problem(.diskLow, .warning, "the disk of \(member.label) has only \(free) free", [step])
      )
    }
    return problems
  }

  /// Whether all members with a NOSPACE alarm are silent.
  private var isNoSpaceOfAbsentMembers: Bool {
    let absent: [UInt64] = members.filter { $0.report == nil }.map(\.id)
    return alarms.allSatisfy { $0.alarm != .nospace || absent.contains($0.memberID) }
  }

  /// The voter whose memory has raised NOSPACE. The others may do so for one that is not quite full by its own account.
  private var shortOfMemory: MemberHealth? {
    if let full = voters.first(where: { $0.report?.space?.isMemoryFull == true }) { return full }
    guard fullest == nil else { return nil }
    return voters.first { voter in
      guard let space = voter.report?.space, space.memoryBytesMax > 0 else { return false }
      return space.memoryBytesUsed > space.memoryBytesMax / 100 * Int64(Self.quotaPercentMax)
    }
  }

  /// The member with the largest share of its quota in use, if that is worth a warning.
  private var fullest: MemberHealth? {
    members.filter { $0.quotaPercent ?? 0 >= Self.quotaPercentMax }
      .max { $0.quotaPercent ?? 0 < $1.quotaPercent ?? 0 }
  }

  // MARK: Certificates and clocks

  /// `now` is in seconds since 1970.
  func certificateProblems(now: Int64, haveExpired: Bool) -> [Problem] {
    members.flatMap { member in
      var files: Set<String> = []
      let all = (member.report?.certificates ?? []).filter(\.needsAttention)
      let due = all.sorted { $0.expires < $1.expires }.filter { files.insert($0.file).inserted }
      return due.filter { ($0.expires <= now) == haveExpired }.map { certificate in
        let uses = all.filter { $0.file == certificate.file }.map { Wording.printable($0.use) }
        let use = Wording.list(uses)
        let file = Wording.printable(certificate.file)
        let step =
          certificate.renewsItself
          ? "Its automatic renewal is overdue. Check the log and the clock of \(member.label), and that it can write \(file)."
          : "Replace \(file) on the machine of \(member.label)."
        let expiry = Wording.expiry(certificate.expires, now: now)
        return Problem(
          .certificateExpiring,
          .warning,
          "the \(use) of \(member.label) \(expiry)",
          [.init(step)]
        )
      }
    }
  }

  /// `now`, in seconds since 1970, only decides between the two middle clocks of an even number.
  func clockProblems(now: Int64) -> [Problem] {
    let clocks = members.compactMap { member -> (member: MemberHealth, seconds: Int64)? in
      guard let clock = member.report?.clock, clock != 0 else { return nil }
      return (member, clock / 1_000_000_000)
    }
    guard !clocks.isEmpty else { return [] }
    let sorted = clocks.map(\.seconds).sorted()
    let low = sorted[(sorted.count - 1) / 2]
    let high = sorted[sorted.count / 2]
    let median = (low - now).magnitude < (high - now).magnitude ? low : high
    return clocks.filter { ($0.seconds - median).magnitude > Self.clockSkewSecondsMax }.map {
      let skew = Wording.duration(seconds: ($0.seconds - median).magnitude)
      return Problem(
        .clockSkew,
        .warning,
        "the clock of \($0.member.label) is \(skew) \($0.seconds > median ? "ahead" : "behind")",
        [.init("Synchronize the members' clocks, for example with:", "timedatectl set-ntp true")]
      )
    }
  }

  // MARK: Notes

  var notes: [Problem] {
    guard hasQuorum else { return [] }
    var notes: [Problem] = []
    if voters.count == 2, !awaitsSuccessor, members.allSatisfy({ $0.role != .learner }) {
      notes.append(
        Problem(.twoMembers, .note, "two members tolerate no failure", [.addThirdMember])
      )
    }
    for member in members where member.role == .learner && member.state == .up && !member.runsEtcd {
      let promote = "martletctl member promote \(argument(for: member))"
      let step: Remedy =
        member.report?.space?.isMemoryFull == true
        ? .restart("Give it more memory first: as a voter, it would stop the cluster's writes.")
        : Remedy("Promote it at a voter's endpoint when it has caught up:", promote)
      notes.append(
        Problem(
          .learnerNotPromoted,
          .note,
          "\(member.label) is a learner and does not vote",
          [step]
        )
      )
    }
    let priority = { (member: MemberHealth) in member.report?.leaderPriority ?? 0 }
    if let leader = voters.first(where: { $0.id == leaderID }), leader.report != nil,
      let preferred = voters.first(where: { $0.isWorking && priority($0) > priority(leader) })
    {
      let step = Remedy("Leadership moves to it once it has been healthy for a while.")
      let summary = "\(preferred.label) has a higher priority than the leader"
      notes.append(Problem(.leaderNotPreferred, .note, summary, [step]))
    }
    if Set(members.map(\.version).filter { !$0.isEmpty }).count > 1, switchProblem == nil {
      let step = Remedy("Finish the upgrade, one member at a time.")
      notes.append(Problem(.versionsDiffer, .note, "the members run different versions", [step]))
    }
    let silent = members.filter { $0.report == nil && ($0.state == .up || $0.state == .unknown) }
    if server != .martlet, !silent.isEmpty {
      let step = Remedy(
        "This server reports only on itself. List all members in --endpoints."
      )
      let summary = "there are no details about \(Wording.list(silent.map(\.label)))"
      notes.append(Problem(.membersNotExamined, .note, summary, [step]))
    }
    return notes
  }
}
