import MartletBase
import MartletInternalProto
import MartletLog
import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletRepair
import MartletReplica

extension StartFacts {
  /// A step that changes files is returned only if these facts lead to no refusal after it.
  package func nextStep() throws(Refusal) -> StartStep {
    if let step = try standbyStep() { return step }
    switch directory.content {
    case .empty:
      return try firstStart()
    case .etcd(let known):
      if let known, known.table.isRemoved(known.memberID) { throw .removed }
      if known?.table.members.count ?? flags.initialCluster?.entries.count ?? 1 > 1 {
        try checkPeerCertificate()
      }
      return .takeOver
    case .unidentified(let error):
      let damage = Damage(.identity, "\(error)")
      guard let known = directory.members ?? founderOfLog else {
        throw Refusal(.damage, "\(error)")
      }
      try checkHasPeers(known, "\(error)")
      _ = try restart(StartPlan(known.memberID, in: known.table.clusterID))
      return .rewriteIdentity(known, damage)
    case .member(let identity):
      return try restart(StartPlan(identity.memberID, in: identity.clusterID))
    }
  }

  /// Without any `IDENTITY`, a log proves nothing: `--data-dir` may be wrong, or not mounted.
  private var founderOfLog: KnownMembers? {
    guard directory.stateFiles.contains(.identity), let owner = directory.logOwner,
      let table = founding(of: owner)
    else { return nil }
    return KnownMembers(memberID: owner.memberID, table: table, logLocation: "")
  }

  /// The member list of the last run. Nil without `member/MEMBERS`, as after a tool has written the files.
  var known: KnownMembers? {
    guard case .member(let own) = directory.content, let saved = directory.members else {
      return diagnosis?.members ?? directory.members
    }
    let isOwn: Bool = saved.memberID == own.memberID && saved.table.clusterID == own.clusterID
    return diagnosis?.members ?? (isOwn ? saved : nil)
  }

  func checkPeerCertificate() throws(Refusal) {
    guard let defect = flags.peerCertificateDefect, !flags.forcesNewCluster else { return }
    throw Refusal(.certificate, "\(defect). The data directory is unchanged")
  }

  private func restart(_ plan: StartPlan) throws(Refusal) -> StartStep {
    var plan: StartPlan = plan
    // The store and the log lack a removal that only the peers have confirmed.
    if let members = directory.members, members.isRemoved, members.memberID == plan.owner.memberID,
      members.table.clusterID == plan.owner.clusterID
    {
      throw .removed
    }
    if known?.hasVotingPeer == true { try checkPeerCertificate() }
    if flags.forcesNewCluster, isForceSpent {
      plan.force = .spent
    } else if flags.forcesNewCluster {
      if let step = askPeers(within: Self.recoveryTimeout) { return step }
      plan.force = try effectOfForce(on: plan.owner)
    }
    if let mark = directory.copyMark, mark.preventsStart, plan.force != .applies,
      flags.deployment != .pod
    {
      throw Refusal(.copy, mark.explanation(for: flags.path))
    }
    let claim: StartStep? = locate(&plan)
    let step: StartStep = if let step = try repairStep(&plan) { step } else { try dataStep(plan) }
    switch step {
    case .ask, .discover, .listen: return step
    case .open(let plan): return try searchForPredecessor(plan) ?? claim ?? step
    default: return claim ?? step
    }
  }

  /// Whether the directory is the one that last ran, and no copy of it; nil if that is unknown.
  var hasSameFiles: Bool? {
    directory.location.flatMap { directory.place?.location?.isSame(as: $0) }
  }

  /// Sets the plan's place. Returns a claim if the directory has last run in another one.
  func locate(_ plan: inout StartPlan) -> StartStep? {
    // The rules for pods bind a volume to its member.
    guard flags.deployment != .pod else { return nil }
    let id: MemberID = plan.owner.memberID
    let table: MemberTable? = plan.force == .applies ? nil : known?.table
    let stored: StoredMetadata? = directory.data?.store?.metadata ?? plan.firstMetadata
    let listed: [String] = (table ?? stored?.members)?[id]?.peerURLs ?? []
    let urls: [String] = flags.peerURLs.isEmpty ? listed : flags.peerURLs
    // The member list stands in for a missing record.
    let isListed: Bool = table?[id] == nil || urls.allSatisfy(listed.contains)
    let incarnation = Martletpb.Incarnation(
      memberID: id.rawValue,
      address: Martletpb.Incarnation.address(of: isListed ? urls : listed)
    )
    var record = PlaceRecord(incarnations: .init(own: incarnation))
    if let saved = directory.place, saved.incarnations.own?.memberID == id.rawValue {
      record = saved
    }
    plan.address =
      urls.isEmpty
      ? record.incarnations.own?.address ?? "" : Martletpb.Incarnation.address(of: urls)
    plan.place = place ?? record
    let isConfirmed: Bool = directory.copyMark == .moved
    guard place == nil, let here = directory.location,
      let change = CopyCheck.Change(from: record, to: here, at: plan.address)
        ?? (isConfirmed ? .address : nil)
    else { return nil }
    let members: MemberTable = table ?? MemberTable(clusterID: plan.owner.clusterID)
    var copyCheck = CopyCheck(
      id,
      at: plan.address,
      change,
      recorded: record.incarnations,
      members: members
    )
    copyCheck.lastInstance = record.instance
    copyCheck.hasStopped = record.hasStopped
    copyCheck.isConfirmed = isConfirmed
    copyCheck.movesAutomatically = flags.deployment == .managed
    return .claim(copyCheck, record)
  }

  // MARK: Standbys

  /// Nil unless the member is a standby, or is to become one.
  private func standbyStep() throws(Refusal) -> StartStep? {
    let reset: String = "To load the backup again, start the standby with an empty data directory"
    switch directory.content {
    case .member(let identity) where directory.standby == .promoted:
      guard identity.isStandby else { return nil }
      try checkLogLocation("the promotion is incomplete")
      return .completePromotion
    case .unidentified(let error) where flags.isStandby:
      if directory.standby == .promoted { return nil }
      throw Refusal(.damage, "\(error). \(reset)")
    case .member(let identity) where identity.isStandby:
      guard flags.isStandby else {
        throw Refusal(
          .flags,
          "\(flags.path) is the data directory of a standby; start it with --standby-of. To make it "
            + "writable, then run `martletctl standby promote`"
        )
      }
    case _ where !flags.isStandby:
      return nil
    case .empty:
      break
    default:
      throw Refusal(
        .flags,
        "--standby-of: \(flags.path) is the data directory of a cluster member; a standby needs an empty one"
      )
    }
    if flags.forcesNewCluster {
      throw Refusal(
        .flags,
        "--force-new-cluster cannot be used with --standby-of; use `martletctl standby promote`"
      )
    }
    guard case .member(let identity) = directory.content else { return .becomeStandby }
    guard directory.standby != nil else {
      throw Refusal(
        .damage,
        "\(StateFile.standby.path(in: flags.path)) is missing or damaged. \(reset)"
      )
    }
    if directory.repair != nil {
      try checkLogLocation("set-aside files are being put back")
      return .continueRepair
    }
    let first = StoredMetadata(joining: MemberTable(clusterID: identity.clusterID))
    let plan = StartPlan(identity.memberID, in: identity.clusterID, from: first)
    if case .damage(let damage) = diagnosis?.finding { return try repair(damage, plan) }
    return try dataStep(plan)
  }
}
