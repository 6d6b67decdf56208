import Logging
import MartletBase
import MartletConfiguration
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletReplica
import MartletStartRules
import Synchronization

/// Sends the requests of a `CopyCheck` until it has decided. Meanwhile the peer port responds to other waiting copies, and to
/// nothing else.
final class ClaimSearch: Sendable {
  /// Announces a location on the subnet, and returns those that others have announced.
  typealias Broadcast = (Martletpb.MemberLocation) -> [Martletpb.MemberLocation]

  private let configuration: ResolvedConfiguration
  private let peer: PeerConfiguration
  private let tls: PeerTLS?
  private let logger: Logger
  private let incarnations = IncarnationRegistry(mayBeCopy: true)
  /// The URLs that other processes have named, oldest first.
  private let found = Mutex<[ServerURL]>([])

  private static let foundMax = 128
  private static let interval = Duration.milliseconds(500)
  private static let timeout = Duration.seconds(3)
  private static let warningInterval = Duration.seconds(10)

  init(
    _ configuration: ResolvedConfiguration,
    for copyCheck: CopyCheck,
    tls: PeerTLS?,
    logger: Logger
  ) {
    self.configuration = configuration
    self.tls = tls
    self.logger = logger
    peer = PeerConfiguration(
      clusterID: copyCheck.members.clusterID,
      memberID: MemberID(copyCheck.claim.memberID),
      serverVersion: Version.etcdCompatible,
      configuration.source
    )
  }

  /// Never returns `wait`.
  func run(_ copyCheck: CopyCheck, _ broadcast: Broadcast) async throws -> CopyCheck.Step {
    if copyCheck.members.members.count > 1 {
      logger.info(
        "waiting for a response from the member's previous address",
        metadata: ["url": "\(copyCheck.recorded.own?.address ?? "")"]
      )
    }
    guard copyCheck.mayBeCopy else { return try await decide(copyCheck, broadcast) }
    let transport: PeerTransport = try makeTransport(for: copyCheck)
    do {
      _ = try await transport.listen(on: configuration.peerListeners)
      let step: CopyCheck.Step = try await decide(copyCheck, broadcast)
      await transport.stop()
      return step
    } catch {
      await transport.stop()
      guard let error = error as? PeerListenError else { throw error }
      throw StartError.listen(address: error.address, reason: error.reason)
    }
  }

  private func decide(
    _ copyCheck: CopyCheck,
    _ broadcast: Broadcast
  ) async throws -> CopyCheck.Step {
    var copyCheck: CopyCheck = copyCheck
    var nextWarning = ContinuousClock.now + Self.timeout
    while true {
      if copyCheck.mayBeCopy, let url = copyCheck.claim.urls.first {
        note(broadcast(.init(memberID: peer.memberID.rawValue, peerURL: "\(url)")).map(\.peerURL))
      }
      let responses: [Martletpb.ClusterStateResponse] = await ask(for: copyCheck)
      // The calls of a cancelled task fail, which must not pass for the silence of the original.
      try Task.checkCancellation()
      let lineage = UInt64.random(in: Martletpb.IncarnationTable.originalLineage + 1 ... .max)
      copyCheck.isReached = incarnations.isReached
      let step: CopyCheck.Step = copyCheck.decide(responses, newLineage: lineage)
      guard case .wait(let obstacle) = step else { return step }
      for response in responses where response.clusterID == peer.clusterID.rawValue {
        if response.removedIDs.contains(peer.memberID.rawValue) { throw StartError.removed }
        note(response.locations.map(\.peerURL))
        note(response.members.flatMap { $0.raftAttributes?.peerURLs ?? [] })
      }
      if .now >= nextWarning {
        nextWarning = .now + Self.warningInterval
        logger.warning(
          "not ready: this data directory may be a copy",
          metadata: ["fix": "\(remedy(for: obstacle, copyCheck))"]
        )
      }
      try await Task.sleep(for: Self.interval)
    }
  }

  private func ask(for copyCheck: CopyCheck) async -> [Martletpb.ClusterStateResponse] {
    let members: [Member] = copyCheck.members.members
    // As with etcd, the copy of a single member with etcd's flags runs beside its original.
    guard members.count > (configuration.source.managed == nil ? 1 : 0) else { return [] }
    let own: [ServerURL] = copyCheck.ownURLs
    var urls = Set(copyCheck.mayBeCopy ? own : copyCheck.recorded.own?.urls ?? [])
    if copyCheck.mayBeCopy {
      let source: ServerConfiguration = configuration.source
      urls.formUnion(members.flatMap { PeerAddress($0).urls } + found.withLock { $0 })
      urls.formUnion(copyCheck.recorded.peers.flatMap(\.urls))
      urls.formUnion((source.managed?.peerHints ?? []).compactMap { try? ServerURL($0) })
      urls.formUnion(
        (try? InitialCluster(source.initialCluster))?.entries.flatMap(\.peerURLs) ?? []
      )
    }
    return await withTaskGroup(of: Martletpb.ClusterStateResponse?.self) { group in
      for url in urls {
        group.addTask { [self, request = copyCheck.request] in
          let response = try? await PeerTransport.clusterState(
            at: url,
            request,
            tls: tls?.client,
            from: configuration.source.peerSourceAddress,
            timeout: Self.timeout
          )
          let isOwn: Bool =
            response?.incarnationReport?.instance == peer.instance
            && response?.memberID == peer.memberID.rawValue
          return isOwn && !own.contains(url) ? nil : response
        }
      }
      return await group.reduce(into: []) { if let response = $1 { $0.append(response) } }
    }
  }

  private func note(_ texts: [String]) {
    let urls: [ServerURL] = texts.prefix(Self.foundMax).compactMap { try? ServerURL($0) }
    found.withLock { found in
      for url in urls where !found.contains(url) { found.append(url) }
      found = found.suffix(Self.foundMax)
    }
  }

  private func makeTransport(for copyCheck: CopyCheck) throws -> PeerTransport {
    var handlers = PeerHandlers(received: { _, _ in }, unreachable: { _ in })
    handlers.requests.clusterState = { [self] request, _ throws(RPCStatus) in
      guard request.clusterID == peer.clusterID.rawValue, let claim = request.claim else {
        throw .unavailable("the member is not ready")
      }
      note(claim.urls.map(\.description))
      var state: Martletpb.ClusterStateResponse = copyCheck.response
      state.locations = found.withLock { $0 }.map { .init(peerURL: $0.description) }
      return state
    }
    var closed: PeerConfiguration = peer
    closed.incarnations = incarnations
    return try PeerTransport(closed, handlers: handlers, tls: tls, logger: logger)
  }

  private func remedy(for obstacle: CopyCheck.Obstacle, _ copyCheck: CopyCheck) -> String {
    let urls: String = copyCheck.claim.urls.map(\.description).joined(separator: ",")
    let confirm =
      "stop this process and run `martletutl confirm-move --data-dir \(ShellText.value(configuration.dataDirectoryPath, or: "DIRECTORY"))`"
    let flag = configuration.source.managed == nil ? "--initial-cluster" : "--find-peers-at"
    return switch obstacle {
    case .previousIncarnation: "a peer is connected to the original; stop one of the two"
    case .grants: "the peers are recording the move; if this persists, check their disks"
    case .address: "\(urls) does not lead here. If the original will never run again, \(confirm)"
    case .consent:
      "to replace the original, run `martletctl member update \(peer.memberID) --peer-urls \(ShellText.value(urls, or: "URLS"))`. "
        + "Without a quorum, \(confirm)"
    case .quorum where copyCheck.members.voters.map(\.id) == [peer.memberID]:
      "no peer can fence the original of the only voter. Delete the original, then \(confirm)"
    case .quorum:
      "start the other members, and name their new addresses in \(flag). If they cannot run, and "
        + "this member's original will never run again, \(confirm)"
    }
  }
}
