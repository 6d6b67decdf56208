package import Logging
import MartletBase
package import MartletConfiguration
import MartletInternalProto
package import MartletMemberFiles
import MartletMembership
package import MartletPeer
import MartletProto
import MartletRPC
import MartletRepair

/// Decides, by the flags and the responses of its peers, whether a member without data founds a
/// cluster or joins one.
package struct Bootstrap {
  package let configuration: ResolvedConfiguration
  package let tls: PeerTLS?
  package let logger: Logger

  /// How long a peer may take to answer a member that founds a cluster, and one that joins.
  private static let founderTimeout = Duration.seconds(1)
  private static let joinerTimeout = Duration.seconds(10)
  /// How long a peer may take to answer when taking a slow peer for an absent one would evict it, or prevent a repair.
  private static let recoveryTimeout = Duration.seconds(5)

  package init(configuration: ResolvedConfiguration, tls: PeerTLS?, logger: Logger) {
    self.configuration = configuration
    self.tls = tls
    self.logger = logger
  }

  /// The state that the member starts from. Throws `ConfigurationError` or `StartError`.
  package func origin(for directory: DataDirectory) async throws -> MemberOrigin {
    guard let identity = directory.identity else { return try await firstOrigin() }
    if configuration.source.forceNewCluster { try await disarmForceIfNeedless(identity, directory) }
    if let origin = try await unfinishedDiscovery(of: identity, directory) { return origin }
    if let table = await unfinishedJoin(of: identity, directory) { return .resumedJoin(table) }
    return .data(founding: founding(of: identity.memberID, in: identity.clusterID))
  }

  private func firstOrigin() async throws -> MemberOrigin {
    var source = configuration.source
    let isDiscovered = !source.discoverySRV.isEmpty
    if isDiscovered {
      let discovery = ServiceDiscovery(
        source: source,
        advertisePeerURLs: configuration.advertisePeerURLs
      )
      source.initialCluster = try await discovery.initialCluster()
      logger.notice("discovered", metadata: ["cluster": .string(source.initialCluster)])
    }
    if let plan = try source.discoveryPlan() { try await discover(plan, &source) }
    let (cluster, own) = try source.founders()
    guard source.initialClusterState == .new else { return try await join(cluster, own) }
    var table: MemberTable
    do {
      table = try MemberTable(founding: cluster, token: source.initialClusterToken)
    } catch {
      throw StartError.failed("--initial-cluster: \(error)")
    }
    guard let member = table.member(named: own.name) else {
      throw StartError.notAMember(name: own.name)
    }
    if cluster.entries.count > 1 { try await checkIsNew(member.id, table.clusterID, cluster, own) }
    // Every founder must compute the same table, but DNS records have no member names: each founder
    // knows only its own.
    if isDiscovered { table.forgetNames() }
    return .founding(table, own: member.id)
  }

  /// Keeps `--force-new-cluster` from evicting members that have a quorum, and writes that this member lacks. The marker
  /// alone does not, because a restored directory has none.
  private func disarmForceIfNeedless(
    _ identity: DirectoryIdentity,
    _ directory: DataDirectory
  ) async throws(StartError) {
    let marker = ForcedClusterMarker(directory)
    guard !marker.exists, let (cluster, own) = try? configuration.source.founders() else { return }
    let id = identity.memberID.rawValue
    for state in await states(at: others(cluster, own), timeout: Self.recoveryTimeout)
    where state.clusterID == identity.clusterID.rawValue && ![0, id].contains(state.leaderID) {
      // A copy of the directory that runs at another address evicts no member.
      let listed = state.members.first { $0.id == id }?.raftAttributes?.peerURLs ?? []
      guard PeerURLs.name(own.peerURLs, listed) else { continue }
      logger.warning(
        "--force-new-cluster is not applied, because the other members have a quorum",
        metadata: ["leader": "\(MemberID(state.leaderID))"]
      )
      return try marker.create()
    }
  }

  // MARK: Founding

  /// Asks the discovery service for the founders. Their member IDs are derived from its token.
  private func discover(_ plan: DiscoveryPlan, _ source: inout ServerConfiguration) async throws {
    source.initialClusterToken = plan.settings.token
    source.initialCluster = configuration.advertisePeerURLs
      .map { "\(source.name)=\($0)" }.joined(separator: ",")
    let (alone, own) = try source.founders()
    let table = try MemberTable(founding: alone, token: source.initialClusterToken)
    guard let member = table.member(named: own.name) else {
      throw StartError.notAMember(name: own.name)
    }
    source.initialCluster = try await RegistryDiscovery(
      plan: plan,
      memberID: member.id,
      own: alone.description,
      logger: logger
    ).initialCluster()
    logger.notice("discovered", metadata: ["cluster": .string(source.initialCluster)])
  }

  /// Repeats the discovery of a member whose first start has ended before it had a store. Nil unless it yields the same IDs.
  private func unfinishedDiscovery(
    of identity: DirectoryIdentity,
    _ directory: DataDirectory
  ) async throws -> MemberOrigin? {
    guard configuration.source.usesDiscovery, BootstrapMarker(directory).exists,
      !RepairFiles(dataDirectory: directory.path).members.exists
    else { return nil }
    switch try await firstOrigin() {
    case .founding(let table, identity.memberID) where table.clusterID == identity.clusterID:
      return .data(founding: table)
    case .joining(let table, identity.memberID) where table.clusterID == identity.clusterID:
      return .resumedJoin(table)
    default: return nil
    }
  }

  /// The table that a member with an identity was founded with, if the flags still describe the
  /// same one; nil otherwise.
  private func founding(of id: MemberID, in clusterID: ClusterID) -> MemberTable? {
    let source = configuration.source
    guard let table = source.foundingTable, table.clusterID == clusterID,
      let (_, own) = try? source.founders(), table.member(named: own.name)?.id == id
    else { return nil }
    return table
  }

  /// Throws when this member has already been part of the cluster and has lost its data. It must
  /// not start again without them: it may have voted, and it has acknowledged entries that the
  /// others count on.
  private func checkIsNew(
    _ id: MemberID,
    _ clusterID: ClusterID,
    _ cluster: InitialCluster,
    _ own: InitialCluster.Entry
  ) async throws {
    for state in await states(at: others(cluster, own))
    where state.clusterID == clusterID.rawValue {
      if state.removedIDs.contains(id.rawValue) { throw StartError.removed }
      let known = state.members.first { $0.id == id.rawValue }
      guard known?.memberAttributes?.clientURLs.isEmpty ?? true else {
        throw StartError.failed(
          "member \(id) has already been bootstrapped: it has started with this cluster before, "
            + "and its data is not in \(configuration.dataDirectoryPath). If the data is lost, "
            + "remove the member, add it again, and start it with --initial-cluster-state=existing"
        )
      }
      try checkEncryption(state)
    }
  }

  /// Throws before a member without a key receives any data of a cluster that requires encryption.
  private func checkEncryption(_ state: Martletpb.ClusterStateResponse) throws(StartError) {
    guard state.requiresEncryption, configuration.keyring == nil else { return }
    throw .failed(
      "the cluster requires encryption at rest (setting require-encryption); start this member "
        + "with --encryption-key-file"
    )
  }

  // MARK: Joining

  /// The member table for a member whose first start may have ended before it had a store. Nil unless the cluster confirms
  /// that the member has never started.
  private func unfinishedJoin(
    of identity: DirectoryIdentity,
    _ directory: DataDirectory
  ) async -> MemberTable? {
    let source = configuration.source
    // The directories of released versions have no member list either, but they have a log.
    guard source.initialClusterState == .existing,
      !RepairFiles(dataDirectory: directory.path).members.exists,
      source.managed != nil || source.admittedID != nil || BootstrapMarker(directory).exists
        || (try? directory.hasLog) == false,
      let (cluster, own) = try? source.founders(),
      case .joining(let table, identity.memberID)? = try? await join(cluster, own),
      table.clusterID == identity.clusterID
    else { return nil }
    return table
  }

  private func join(
    _ cluster: InitialCluster,
    _ own: InitialCluster.Entry
  ) async throws -> MemberOrigin {
    let urls = others(cluster, own)
    var answer: Martletpb.ClusterStateResponse?
    for url in urls {
      answer = await state(at: url, timeout: Self.joinerTimeout) ?? answer
      // A peer that is behind, such as a read replica, does not list this member yet.
      if let answer, member(at: own, in: answer.members.map { Member($0) }) != nil { break }
    }
    guard let answer else {
      let list = urls.map(\.description).joined(separator: ",")
      throw StartError.failed(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the "
          + "given URLs (\(list))"
      )
    }
    let members = answer.members.map { Member($0) }
    let id = try match(cluster, own, members)
    var table = MemberTable(clusterID: ClusterID(answer.clusterID))
    for member in members { try table.add(member) }
    if members.first(where: { $0.id == id })?.isStarted == true {
      throw StartError.failed(
        "member \(id) has already been bootstrapped: it has started with this cluster before, and "
          + "its data is not in \(configuration.dataDirectoryPath). If the data is lost, remove the "
          + "member and add it again"
      )
    }
    try checkEncryption(answer)
    logger.notice(
      "joining a cluster",
      metadata: ["cluster": "\(table.clusterID)", "member": "\(id)"]
    )
    return .joining(table, own: id)
  }

  /// This member's ID, found by its peer URLs. The cluster's members must be those that
  /// `--initial-cluster` names, except in a managed cluster and in pods, where several members may join at once.
  private func match(
    _ cluster: InitialCluster,
    _ own: InitialCluster.Entry,
    _ members: [Member]
  ) throws -> MemberID {
    let list = members.map { "\($0.id)=[\($0.peerURLs.joined(separator: " "))]" }
      .joined(separator: ", ")
    if configuration.source.managed != nil || configuration.source.admittedID != nil {
      if let member = member(at: own, in: members) { return member.id }
      throw StartError.failed("no member of the cluster has this member's peer URL: {\(list)}")
    }
    // There may be more read replicas than the flag can name, so it may omit them.
    var left = members.filter { member in
      !member.isReadReplica
        || cluster.entries.contains { PeerURLs.name($0.peerURLs, member.peerURLs) }
    }
    guard left.count == cluster.entries.count else {
      throw StartError.failed("error validating peerURLs {\(list)}: member count is unequal")
    }
    var ownID: MemberID?
    for entry in cluster.entries {
      guard let index = left.firstIndex(where: { PeerURLs.name(entry.peerURLs, $0.peerURLs) })
      else {
        let urls = entry.peerURLs.map(\.description).joined(separator: " ")
        throw StartError.failed(
          "error validating peerURLs {\(list)}: unmatched member while checking PeerURLs "
            + "(\(entry.name)=[\(urls)])"
        )
      }
      let member = left.remove(at: index)
      if entry.name == own.name { ownID = member.id }
    }
    guard let ownID else { throw StartError.notAMember(name: own.name) }
    return ownID
  }

  private func member(at entry: InitialCluster.Entry, in members: [Member]) -> Member? {
    // A peer that is behind may still list a predecessor at the same URL.
    if let id = configuration.source.admittedID { return members.first { $0.id.rawValue == id } }
    return members.first { PeerURLs.name(entry.peerURLs, $0.peerURLs) }
  }

  // MARK: Peers

  /// The member list of a peer in `--initial-cluster` that belongs to the cluster; nil when none responds.
  func memberTable(ofCluster clusterID: ClusterID) async -> MemberTable? {
    guard let (cluster, own) = try? configuration.source.founders() else { return nil }
    let peers = await states(at: others(cluster, own), timeout: Self.recoveryTimeout).filter {
      $0.clusterID == clusterID.rawValue
    }
    guard let state = peers.max(by: { $0.appliedIndex < $1.appliedIndex }) else { return nil }
    var table = MemberTable(clusterID: clusterID)
    for member in state.members where member.id != 0 { try? table.add(Member(member)) }
    for id in state.removedIDs where id != 0 { table.noteRemoved(MemberID(id)) }
    return table
  }

  /// Whether a peer reports that another member leads.
  func hasLeader(amongPeersOf known: KnownMembers) async -> Bool {
    let peers = known.table.members.filter { $0.id != known.memberID }
    return await states(at: peers.flatMap { PeerAddress($0).urls }).contains {
      $0.clusterID == known.table.clusterID.rawValue
        && ![0, known.memberID.rawValue].contains($0.leaderID)
    }
  }

  private func others(_ cluster: InitialCluster, _ own: InitialCluster.Entry) -> [ServerURL] {
    cluster.entries.filter { $0.name != own.name }.flatMap(\.peerURLs)
  }

  /// The responses of the peers that respond in time.
  private func states(
    at urls: [ServerURL],
    timeout: Duration = Bootstrap.founderTimeout
  ) async -> [Martletpb.ClusterStateResponse] {
    await withTaskGroup(of: Martletpb.ClusterStateResponse?.self) { group in
      for url in urls {
        group.addTask { await state(at: url, timeout: timeout) }
      }
      var states: [Martletpb.ClusterStateResponse] = []
      for await state in group {
        if let state { states.append(state) }
      }
      return states
    }
  }

  private func state(
    at url: ServerURL,
    timeout: Duration
  ) async -> Martletpb.ClusterStateResponse? {
    do {
      return try await PeerTransport.clusterState(at: url, tls: tls, timeout: timeout)
    } catch {
      logger.debug("a peer does not respond", metadata: ["url": "\(url)", "cause": "\(error)"])
      return nil
    }
  }
}

extension ServerConfiguration {
  var usesDiscovery: Bool { discoveryService.isUsed || !discoverySRV.isEmpty }

  /// The members of the cluster that the flags found; nil when the flags join one, or are not
  /// valid.
  var foundingTable: MemberTable? {
    guard initialClusterState == .new, let (cluster, _) = try? founders() else { return nil }
    return try? MemberTable(founding: cluster, token: initialClusterToken)
  }
}

extension Member {
  /// Reads a member from a peer's response.
  init(_ message: Membershippb.Member) {
    self.init(
      id: MemberID(message.id),
      name: message.memberAttributes?.name ?? "",
      peerURLs: message.raftAttributes?.peerURLs ?? [],
      clientURLs: message.memberAttributes?.clientURLs ?? [],
      isLearner: message.raftAttributes?.isLearner ?? false,
      isReadReplica: message.raftAttributes?.isReadReplica ?? false,
      reservedName: message.raftAttributes?.reservedName ?? ""
    )
  }
}

extension Membershippb.Member {
  init(_ member: Member) {
    self.init()
    id = member.id.rawValue
    raftAttributes = Membershippb.RaftAttributes(
      peerURLs: member.peerURLs,
      isLearner: member.isLearner,
      isReadReplica: member.isReadReplica,
      reservedName: member.reservedName
    )
    memberAttributes = Membershippb.Attributes(name: member.name, clientURLs: member.clientURLs)
  }
}
