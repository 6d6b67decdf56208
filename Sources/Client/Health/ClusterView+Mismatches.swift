import MartletProto

// Problems of members whose data differs, and of the CORRUPT alarm.
extension ClusterView {
  var agreementProblems: [Problem] {
    // A diverged member raises the alarm too, and only the remedies of `divergenceProblems` reach it.
    guard divergenceProblems.isEmpty else { return [] }
    let reports = members.compactMap(\.report?.mismatch)
    let leaders = members.first { $0.id == leaderID }?.report?.mismatch
    let undecided = ([leaders].compactMap { $0 } + reports).first { $0.groups.count > 1 }
    if let names = names(with: .corrupt) {
      let summary = "the CORRUPT alarm is raised for \(names)"
      guard let undecided else { return [Problem(.alarmCorrupt, .critical, summary, alarmSteps)] }
      return [
        Problem(
          .alarmCorrupt,
          .critical,
          summary,
          cause: describe(undecided),
          steps(for: undecided)
        )
      ]
    }
    if let undecided {
      return [Problem(.dataMismatch, .warning, describe(undecided), steps(for: undecided))]
    }
    let outvoted = members.filter { member in
      reports.contains { $0.outvotedIDs.contains(member.id) }
    }
    guard !outvoted.isEmpty else { return uncomparedProblems }
    let labels = Wording.list(outvoted.map(\.label))
    let step = "Start \(labels) if necessary, and wait. A member with wrong data repairs itself."
    let summary = "the data of \(labels) has not been confirmed since a mismatch"
    return [Problem(.dataUnconfirmed, .warning, summary, [.start(step)])]
  }

  private func list(_ ids: [UInt64]) -> String { Wording.list(ids.map(name(of:)).sorted()) }

  private func describe(_ mismatch: Martletpb.MismatchReport) -> String {
    let groups = mismatch.groups.map { list($0.memberIDs) }.sorted()
    let others = groups.dropFirst().joined(separator: ", and from that of ")
    return "the data of \(groups[0]) differs from that of \(others), and no majority agrees"
  }

  private func steps(for mismatch: Martletpb.MismatchReport) -> [Remedy] {
    var steps: [Remedy] = []
    if !mismatch.awaitedIDs.isEmpty {
      let awaited = list(mismatch.awaitedIDs)
      steps.append(
        .start("Start \(awaited) if necessary, and wait. A majority then decides by itself.")
      )
    }
    if !mismatch.copyIDs.isEmpty {
      let copies = list(mismatch.copyIDs)
      steps.append(.init("The data of \(copies) was copied from another member, and has no vote."))
    }
    let groups = mismatch.groups.map(\.memberIDs).sorted { list($0) < list($1) }
    return steps + choices(groups)
  }

  /// The remedy for an alarm whose cause no member knows.
  private var alarmSteps: [Remedy] {
    let disarm = "martletctl alarm disarm"
    guard members.count > 1 else {
      return [.init("There is no other copy of the data. If it is correct, disarm:", disarm)]
    }
    let named = members.filter { member in
      alarms.contains { $0.alarm == .corrupt && $0.memberID == member.id }
    }
    let others = voters.filter { voter in !named.contains { $0.id == voter.id } }.map(\.id)
    let groups = named.isEmpty ? others.map { [$0] } : [others]
    let alternatives = choices(groups)
    if !alternatives.isEmpty { return stepsToStart(named) + alternatives }
    let target = named.count == 1 ? argument(for: named[0]) : "NAME"
    return [
      .init("Find out whose data differs:", "martletctl endpoint hashkv --cluster"),
      .replace(member: target, condition: "Stop that member and"),
      .init("Then disarm the alarm:", disarm),
    ]
  }

  /// A diverged member raises the alarm for itself, and no other member knows why.
  private func stepsToStart(_ named: [MemberHealth]) -> [Remedy] {
    named.filter { $0.state == .down }.map {
      Remedy.start(
        "Start \($0.label) if you can, and check the status again. It may have acknowledged writes that the others lack."
      )
    }
  }

  /// One alternative for each group that has a member whose data can be kept.
  private func choices(_ groups: [[UInt64]]) -> [Remedy] {
    groups.compactMap { group -> Remedy? in
      let able = voters.filter { server == .martlet && group.contains($0.id) && $0.canLead }
      guard let kept = able.first(where: { $0.id == leaderID }) ?? able.first else { return nil }
      return Remedy(
        "To keep the data of \(kept.label), and repair the members that differ from it:",
        "martletctl alarm resolve --keep \(argument(for: kept))"
      )
    }
  }

  /// A member that is down or under repair is a problem of its own.
  private var uncomparedProblems: [Problem] {
    let judges = members.filter { $0.id == leaderID || $0.id == observerID }
    let ids: [UInt64] = judges.flatMap { $0.report?.uncomparedIDs ?? [] }
    let hasData: Bool = members.contains { $0.report?.appliedIndex ?? 0 > 0 }
    return members.filter { $0.isWorking && $0.failure.isEmpty }.compactMap { member -> Problem? in
      let isEmpty: Bool = hasData && member.report?.appliedIndex == 0
      guard isEmpty || ids.contains(member.id) else { return nil }
      let step =
        "Wait until \(member.label) has caught up. If this persists, check its log and restart it."
      let summary =
        isEmpty
        ? "\(member.label) has not received the cluster's data yet"
        : "the data of \(member.label) has not been compared successfully"
      return Problem(.dataUnconfirmed, .warning, summary, [.restart(step)])
    }
  }
}

extension MemberHealth {
  /// The member whose data is kept must become the leader.
  fileprivate var canLead: Bool { isWorking && report != nil }
}
