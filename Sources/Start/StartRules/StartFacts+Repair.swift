import MartletBase
import MartletLog
import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica

// A repair begins only if no mistake in the flags could explain the damage, and the member has peers.
extension StartFacts {
  private static let restoreAdvice: String = "restore a backup with `martletutl snapshot restore`"

  /// Deals with a diagnosis and with a recorded repair. Nil if the member can open its files by the plan.
  func repairStep(_ plan: inout StartPlan) throws(Refusal) -> StartStep? {
    switch diagnosis?.finding {
    case .damage(let damage) where damage.cause != .identity: return try repair(damage, plan)
    case .divergence(let divergence): return .recordDivergence(divergence)
    case .offer: return .acceptOffer
    case .damage, nil: break
    }
    let hasOwnFiles: Bool = [nil, .displace, .putBack, .restored].contains(directory.repair?.step)
    let isLifted: Bool = plan.force == .applies && hasOwnFiles
    if !isLifted { plan.divergence = directory.divergence }
    guard let record = directory.repair else { return nil }
    // A member with its own files is judged by them.
    if record.step != .restored { try checkLogLocation("this member awaits repair") }
    if !isLifted, plan.divergence == nil {
      if known == nil, let step = askPeers(within: Self.recoveryTimeout) { return step }
      let table: MemberTable = try membersForRepair(of: record.label.detail, plan).table
      plan.repair = record
      plan.firstMetadata = StoredMetadata(joining: table)
      if lacksSpace { return try freeSpace(for: record, plan.owner) }
    }
    return record.step.next == nil ? nil : .continueRepair
  }

  /// A leader has all the data, so damaged files may be deleted to free space for new ones.
  private func freeSpace(
    for record: RepairRecord,
    _ owner: LogMetadata
  ) throws(Refusal) -> StartStep {
    if let step = askPeers(within: Self.recoveryTimeout) { return step }
    guard !followers(besides: owner).isEmpty else {
      throw Refusal(
        .space,
        "the disk is full, and damaged files are kept while no peer leads. Free some space, or start the peers"
      )
    }
    return .freeSpace(mayUseOwnFiles: record.step == .wait && record.label.reason.isReplaceable)
  }

  func repair(_ damage: Damage, _ plan: StartPlan) throws(Refusal) -> StartStep {
    let wasRunning: Bool = diagnosis?.members != nil
    if !wasRunning { try checkLogLocation("\(damage)") }
    if case .member(let own) = directory.content, own.isStandby { return .reloadStandby(damage) }
    if known == nil, damage.isMismatch || !directory.hasLog {
      throw Refusal(.logLocation, "\(damage)")
    }
    guard wasRunning || flags.logLocation.isEmpty || directory.hasLog || directory.hasLogLock else {
      throw Refusal(
        .logLocation,
        "\(damage). Check that the file system of \(logPath) is mounted. If the log is lost, "
          + "remove the member and add it again, or \(Self.restoreAdvice)"
      )
    }
    // A repair would choose the leader's history, which only an operator may do.
    if let divergence = directory.divergence {
      throw Refusal(
        .damage,
        "\(damage). It is not repaired automatically, because \(divergence). To give up this "
          + "member's history, run `martletutl resync`"
      )
    }
    if known == nil, let step = askPeers(within: Self.recoveryTimeout) { return step }
    let state: RepairState? = diagnosis?.state ?? (damage.cause == .lostEntries ? .unknown : nil)
    return .beginRepair(damage, try membersForRepair(of: "\(damage)", plan), state)
  }

  func checkLogLocation(_ problem: String) throws(Refusal) {
    guard let last = known?.logLocation, last != flags.logLocation else { return }
    let flag: String =
      last.isEmpty
      ? "without --wal-dir" : "with --wal-dir=\(ShellText.value(last, or: "DIRECTORY"))"
    throw Refusal(.logLocation, "\(problem). The member last ran \(flag); start it that way")
  }

  private func membersForRepair(
    of damage: String,
    _ plan: StartPlan
  ) throws(Refusal) -> KnownMembers {
    guard
      let table = known?.table
        ?? responses(from: plan.owner.clusterID).first.map({ MemberTable($0.state) })
    else {
      throw Refusal(
        .damage,
        "\(damage). No peer in --initial-cluster responds from which this member could be "
          + "repaired. Start its peers; if it has none, \(Self.restoreAdvice)"
      )
    }
    let members = KnownMembers(
      memberID: plan.owner.memberID,
      table: table,
      logLocation: flags.logLocation
    )
    try checkHasPeers(members, damage)
    guard plan.force == .applies else { return members }
    let hint: String = "; `martletutl set-aside restore` puts this member's own files back into use"
    throw Refusal(
      .damage,
      "--force-new-cluster: this member's data is damaged (\(damage)) and awaits repair. Start it "
        + "without the flag, and use the flag on an intact member. If none is left, "
        + Self.restoreAdvice + (directory.repair == nil ? "" : hint)
    )
  }

  func checkHasPeers(_ members: KnownMembers, _ damage: String) throws(Refusal) {
    if members.table.isRemoved(members.memberID) { throw .removed }
    guard !members.hasVotingPeer else { return }
    throw Refusal(
      .damage,
      "\(damage). This member has no peer from which it could be repaired: \(Self.restoreAdvice)"
    )
  }
}
