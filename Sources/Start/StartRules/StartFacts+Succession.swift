import MartletBase
import MartletInternalProto
import MartletLog
import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletRaft
import MartletRepair
import MartletReplica

// A start that founds a cluster first looks for the one that it replaces.
extension StartFacts {
  /// Whether `--force-new-cluster` may be left over from the previous start.
  private var wasForced: Bool {
    directory.stateFiles.contains(.forcedNewCluster) && hasSameFiles != false
  }

  /// Whether the flag is ignored whatever the peers respond. Either of two voters has every acknowledged write, and a cluster manager
  /// repeats the flag after each fencing, so for them it depends on the peer.
  var isForceSpent: Bool { wasForced && known?.table.voters.count != 2 }

  /// Whether `--force-new-cluster` takes effect, once the peers have been asked.
  func effectOfForce(on owner: LogMetadata) throws(Refusal) -> StartPlan.Force {
    if wasForced, !responses(from: owner.clusterID).isEmpty { return .spent }
    let isInPlace: Bool =
      hasSameFiles == true
      && (flags.peerURLs.isEmpty
        || ownIncarnation.isAt(directory.place?.incarnations.own?.address ?? ""))
    let succession = Succession(
      of: owner.memberID,
      replacing: isInPlace ? known?.table : nil,
      removesOthers: true
    )
    if let running = succession.predecessor(reports(responses ?? [])) {
      if running.clusterID == owner.clusterID, running.hasSuccessor { return .needless }
      throw secondCluster(running, because: "--force-new-cluster")
    }
    let ahead: [Member] = succession.survivors(
      beyond: directory.data?.log?.lastIndex ?? LogIndex(.max),
      reports(responses(from: owner.clusterID))
    )
    guard !ahead.isEmpty else { return .applies }
    throw Refusal(
      .lostData,
      "--force-new-cluster: later writes would be lost, because this member is behind \(Succession.names(of: ahead)). "
        + "Start it without the flag, so that it catches up. To give up those writes, first stop the other members"
    )
  }

  /// For the first start on an empty directory, or on one that a tool has written. Nil if the member may open it.
  func searchForPredecessor(_ plan: StartPlan) throws(Refusal) -> StartStep? {
    // The rules for pods decide which volume founds a cluster.
    guard known == nil, flags.deployment != .pod, !flags.isStandby, plan.repair == nil,
      let table = membersToOpen(with: plan)
    else { return nil }
    let own: MemberID = plan.owner.memberID
    let isAlone: Bool = table.voters.map(\.id) == [own] || plan.force == .applies
    guard isAlone || isRestoredFounder(own) else { return nil }
    // An empty member on loopback is mostly a developer's, and starts at once.
    let isEmpty: Bool = directory.data?.store == nil
    if isAlone, callers == nil, flags.isReachableByOthers || !isEmpty { return .listen }
    let timeout: Duration = callers?.isEmpty == false ? Self.recoveryTimeout : Self.founderTimeout
    if let step = askPeers(within: timeout) { return step }
    let origin: String = isEmpty ? "empty" : "restored or recovered"
    let cause: String = "a start on the \(origin) directory \(flags.path)"
    guard isAlone else {
      // It cannot serve without the others. But its former peers would count on entries and votes that it lacks.
      let former: [PeerResponse] = responses(from: nil).filter { response in
        response.members.contains { $0.id == own && !$0.clientURLs.isEmpty }
      }
      guard let table = former.first.map({ MemberTable($0.state) }) else { return nil }
      let running: [Member] = former.compactMap { table[MemberID($0.state.memberID)] }
      throw secondCluster(
        .init(clusterID: table.clusterID, running: running, hasSuccessor: true),
        because: cause
      )
    }
    let succession = Succession(of: own, replacing: nil, removesOthers: plan.force == .applies)
    guard let running = succession.predecessor(reports(responses ?? [])) else { return nil }
    throw secondCluster(running, because: cause)
  }

  private func membersToOpen(with plan: StartPlan) -> MemberTable? {
    guard let store = directory.data?.store, let log = directory.data?.log else {
      return plan.firstMetadata?.members
    }
    // A recovery has removed the other members only in the log.
    let restored: RestoredState? = try? Recovery.restore(
      log: log,
      applied: store.metadata.applied,
      installed: store.installed
    ).state
    return restored.map {
      Recovery.membership(through: $0.hardState.commit, from: store.metadata.members, $0).table
    }
  }

  /// A member publishes its client URLs when it first runs.
  private func isRestoredFounder(_ own: MemberID) -> Bool {
    guard directory.place == nil, let metadata = directory.data?.store?.metadata else {
      return false
    }
    return metadata.members[own]?.clientURLs.isEmpty == true
      && directory.data?.log?.lastIndex == metadata.applied.index
  }

  private var ownIncarnation: Martletpb.Incarnation {
    Martletpb.Incarnation(address: Martletpb.Incarnation.address(of: flags.peerURLs))
  }

  private func reports(_ responses: [PeerResponse]) -> [Succession.Report] {
    responses.map { response in
      let listsAddress: Bool =
        response.entry(of: flags) != nil
        || response.members.contains {
          ownIncarnation.isAt(Martletpb.Incarnation.address(of: $0.peerURLs))
        }
      return Succession.Report(response.state, listsAddress: listsAddress)
    }
  }

  private func secondCluster(_ running: Succession.Predecessor, because cause: String) -> Refusal {
    let rejoin: String =
      flags.deployment == .managed
      ? "join with the token from `martletctl member replace` or `member invite`"
      : "run `martletctl member replace` or `member add` there, and start this member with the settings that it prints"
    return Refusal(
      .secondCluster,
      "\(running), and \(cause) would found a second one in this member's place. To return to the "
        + "running cluster, move the directory aside, and \(rejoin). To replace that cluster, stop all of its "
        + "members first"
    )
  }
}
