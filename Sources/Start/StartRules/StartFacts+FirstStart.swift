import MartletBase
import MartletInternalProto
import MartletLog
import MartletMembership
import MartletRepair
import MartletReplica

// A member without data founds a cluster or joins one.
extension StartFacts {
  /// Founders start at different times, so a silent peer is normal.
  static let founderTimeout: Duration = .seconds(1)
  private static let joinerTimeout: Duration = .seconds(10)
  /// For when taking a slow peer for an absent one would evict it, or prevent a repair.
  static let recoveryTimeout: Duration = .seconds(5)

  /// Those of `--initial-cluster`, those of the last run, and those that have called.
  private var peers: [ServerURL] {
    let given: [ServerURL] = (flags.initialCluster?.entries ?? []).filter { $0.name != flags.name }
      .flatMap(\.peerURLs)
    let listed: [String] = (known?.table.members ?? []).filter { $0.id != known?.memberID }.flatMap(
      \.peerURLs
    )
    let others: [ServerURL] = listed.compactMap { try? ServerURL($0) } + (callers ?? [])
    return given + others.filter { !given.contains($0) }
  }

  /// Nil if the peers have been asked, or there are none.
  func askPeers(within timeout: Duration) -> StartStep? {
    responses == nil && !peers.isEmpty ? .ask(peers, timeout: timeout) : nil
  }

  /// The most advanced first.
  func responses(from cluster: ClusterID?) -> [PeerResponse] {
    (responses ?? []).filter { cluster == nil || $0.state.clusterID == cluster?.rawValue }
      .sorted { $0.state.appliedIndex > $1.state.appliedIndex }
  }

  /// The peers that report a leader other than `owner`.
  func followers(besides owner: LogMetadata) -> [PeerResponse] {
    responses(from: owner.clusterID).filter {
      ![0, owner.memberID.rawValue].contains($0.state.leaderID)
    }
  }

  /// The table that the member was founded with, if the flags still describe it.
  func founding(of owner: LogMetadata) -> MemberTable? {
    flags.founding.flatMap {
      $0.clusterID == owner.clusterID && $0.member(named: flags.name)?.id == owner.memberID
        ? $0 : nil
    }
  }

  func firstStart() throws(Refusal) -> StartStep {
    if flags.needsDiscovery || flags.joins || !peers.isEmpty { try checkPeerCertificate() }
    if flags.needsDiscovery { return .discover }
    if let step = askPeers(within: flags.joins ? Self.joinerTimeout : Self.founderTimeout) {
      return step
    }
    var plan: StartPlan = try flags.joins ? join() : found()
    _ = locate(&plan)
    if flags.forcesNewCluster { plan.force = .applies }
    if case .empty = directory.content, flags.joins, plan.force == .applies {
      throw cannotForce(plan)
    }
    // `martlet init` creates an authority, which no running member trusts.
    guard case .empty = directory.content, flags.deployment == .flags else { return .open(plan) }
    return try searchForPredecessor(plan) ?? .open(plan)
  }

  private func found() throws(Refusal) -> StartPlan {
    guard var table = flags.founding, let id = table.member(named: flags.name)?.id else {
      throw Refusal(
        .flags,
        "--initial-cluster must name this member, \(flags.name), and no peer URL twice"
      )
    }
    // A restore keeps the IDs of the members, but not that of the cluster.
    let related: [PeerResponse] = responses(from: nil).filter {
      $0.state.clusterID == table.clusterID.rawValue || $0.members.contains { $0.id == id }
    }
    for response in related {
      if response.state.removedIDs.contains(id.rawValue) { throw .removed }
      try checkIsNew(response.members.first { $0.id == id }, response)
    }
    try checkEncryption(related)
    let ids = Set<MemberID>(table.members.map(\.id))
    if let restored = related.map({ MemberTable($0.state) }).first(where: {
      $0.clusterID != table.clusterID && Set($0.members.map(\.id)) == ids
    }) {
      return StartPlan(id, in: restored.clusterID, from: StoredMetadata(joining: restored))
    }
    // Every founder must compute the same table, but each knows only its own name.
    if flags.hasInventedNames { table.forgetNames() }
    return StartPlan(id, in: table.clusterID, from: StoredMetadata(founding: table))
  }

  private func join() throws(Refusal) -> StartPlan {
    let all: [PeerResponse] = responses(from: nil)
    // A peer that is behind, such as a read replica, does not list this member yet.
    guard let response = all.first(where: { $0.entry(of: flags) != nil }) ?? all.first else {
      throw Refusal(
        .peers,
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the "
          + "given URLs (\(peers.map(\.description).joined(separator: ",")))"
      )
    }
    let list: String = response.members.map { "\($0.id)=[\($0.peerURLs.joined(separator: " "))]" }
      .joined(separator: ", ")
    // In the other deployments, several members may join at once.
    if flags.deployment == .flags, let problem = mismatch(with: response) {
      throw Refusal(.flags, "error validating peerURLs {\(list)}: \(problem)")
    }
    let table = MemberTable(response.state)
    guard let own = response.entry(of: flags), table[own.id] != nil else {
      throw Refusal(.peers, "no member of the cluster has this member's peer URL: {\(list)}")
    }
    try checkIsNew(own, response)
    try checkEncryption(responses(from: table.clusterID))
    return StartPlan(own.id, in: table.clusterID, from: StoredMetadata(joining: table))
  }

  /// Nil if `--initial-cluster` names the cluster's members. It may omit read replicas, of which there can be too many.
  private func mismatch(with response: PeerResponse) -> String? {
    let entries: [InitialCluster.Entry] = flags.initialCluster?.entries ?? []
    let count: Int = response.members.count {
      !$0.isReadReplica || response.ids.values.contains($0.id)
    }
    guard count == entries.count else { return "member count is unequal" }
    return entries.first { response.ids[$0.name] == nil }.map {
      "unmatched member while checking PeerURLs (\($0.name)=[\($0.peerURLs.map(\.description).joined(separator: " "))])"
    }
  }

  /// A member that has lost its data may have voted, and has acknowledged entries that the others count on.
  private func checkIsNew(_ own: Member?, _ response: PeerResponse) throws(Refusal) {
    if let own, flags.joins ? own.isStarted : !own.clientURLs.isEmpty {
      throw Refusal(
        .lostData,
        "member \(own.id) has already been bootstrapped: it has started with this cluster before, "
          + "and its data is not in \(flags.path). If the data is lost, remove the member, add it "
          + "again, and start it with --initial-cluster-state=existing"
      )
    }
  }

  /// One peer suffices, so that the result does not depend on which one is the most advanced.
  private func checkEncryption(_ responses: [PeerResponse]) throws(Refusal) {
    guard responses.contains(where: \.state.requiresEncryption), !flags.hasEncryptionKey else {
      return
    }
    throw Refusal(
      .flags,
      "the cluster requires encryption at rest; start this member with --encryption-key-file, or "
        + "allow unencrypted members with `martletctl setting set require-encryption false`"
    )
  }
}
