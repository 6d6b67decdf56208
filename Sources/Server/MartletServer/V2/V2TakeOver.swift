import Logging
import MartletBase
import MartletEtcdFiles
import MartletInternalProto
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletServices
import MartletV2Keys
import Synchronization

/// Imports etcd's v2 store after a take-over, once the cluster has a quorum.
///
/// Each member has made its own copy of that store, as of the end of its own log. As in a Raft election, the most recent
/// copy among a majority includes every acknowledged write. The member that has it imports it through the log, so all
/// members get the same keys at the same revisions.
final class V2TakeOver: Sendable {
  private let member: LocalMember
  private let storeImport: StoreImport
  private let settings: ServiceSettings
  private let dataDirectory: DataDirectory
  private let hasPrefixFlag: Bool
  private let published = Mutex<Martletpb.V2Offer?>(nil)

  private static let task: String = "importing etcd's v2 store"
  private static let pollInterval = Duration.milliseconds(100)
  private static let retryInterval = Duration.seconds(2)
  private static let peerTimeout = Duration.seconds(1)
  /// How often a member logs that it still waits.
  private static let warningInterval = Duration.seconds(10)

  private struct StaleKeys: Error, CustomStringConvertible {
    let description: String = """
      the v3 store has older v2 keys, which etcd has not served. To continue with etcd's keys, run \
      `martletctl del --prefix \(KeyLayout.defaultPrefix)/`. To serve the older keys instead, restart all members with \
      --experimental-enable-v2v3=\(KeyLayout.defaultPrefix)
      """
  }

  private var directory: String { settings.databaseDirectory }

  /// Describes this member's copy to its peers; nil when the member was never an etcd.
  var offer: Martletpb.V2Offer? { published.withLock { $0 } }

  /// Throws `MigrationError` when the copy is damaged.
  init(
    _ member: LocalMember,
    _ storeImport: StoreImport,
    _ settings: ServiceSettings,
    _ dataDirectory: DataDirectory,
    hasPrefixFlag: Bool
  ) throws {
    self.hasPrefixFlag = hasPrefixFlag
    self.dataDirectory = dataDirectory
    self.settings = settings
    self.member = member
    self.storeImport = storeImport
    if let copy = try EtcdV2Copy.read(in: directory, key: dataDirectory.dataKey) { publish(copy) }
  }

  /// Returns when v2 keys may be served, or when the task is cancelled.
  func run() async {
    guard offer?.isSettled == false else { return }
    defer { member.tasks.note(Self.task, nil) }
    var copy: EtcdV2Copy?
    var lastWarning = ContinuousClock.now
    while !Task.isCancelled {
      do {
        if copy == nil { copy = try EtcdV2Copy.read(in: directory, key: dataDirectory.dataKey) }
        guard let copy, try await !step(copy) else { return }
        if .now >= lastWarning + Self.warningInterval {
          lastWarning = .now
          member.logger.warning("waiting for another member to import etcd's v2 store")
        }
        try? await Task.sleep(for: Self.pollInterval)
      } catch {
        guard !Task.isCancelled else { return }
        member.tasks.note(Self.task, "\(error)")
        try? await Task.sleep(for: Self.retryInterval)
      }
    }
  }

  /// Returns false while this member has to wait for others.
  private func step(_ copy: EtcdV2Copy) async throws -> Bool {
    let status = try await storeImport.status(inheritedRevision: copy.revision)
    if status.phase == .finished { return settle() }
    let voters = member.status.memberList.voters.map(\.id)
    let offers = await offers(of: voters)
    // If an import has finished just now, this member must apply it before it serves keys.
    if status.phase != .started, offers.values.contains(where: \.isSettled) {
      return await member.waitUntilUpToDate() && settle()
    }
    if status.phase == .occupied {
      guard !copy.nodes.isEmpty else { return true }
      // Without the flag, etcd has served its own v2 store, so the keys from before a return to etcd are stale.
      if !hasPrefixFlag, try await !storeImport.hasNodes(after: copy.revision) { throw StaleKeys() }
      member.logger.error(
        "etcd's v2 store is not imported, because the v3 store already has v2 keys",
        metadata: [
          "advice": "restart all members with another prefix in --experimental-enable-v2v3"
        ]
      )
      return true
    }
    guard offers.count > voters.count / 2 else { return false }
    if status.phase == .notStarted, !offers.values.contains(where: \.hasKeys) {
      return settle()
    }
    let best = offers.max {
      ($0.value.lastTerm, $0.value.lastIndex, $0.key.rawValue)
        < ($1.value.lastTerm, $1.value.lastIndex, $1.key.rawValue)
    }
    guard best?.key == member.memberID else { return false }
    try await write(copy, from: status)
    return settle()
  }

  private func write(_ copy: EtcdV2Copy, from status: StoreImport.Status) async throws {
    let nodes = copy.nodes.map {
      StoreImport.SourceNode(
        path: $0.path,
        value: $0.value,
        expiration: $0.expiration,
        createdIndex: $0.createdIndex,
        modifiedIndex: $0.modifiedIndex
      )
    }
    try await storeImport.run(
      nodes,
      index: copy.index,
      from: status,
      requestBytesMax: settings.requestBytesMax
    )
    member.logger.notice(
      "imported etcd's v2 store",
      metadata: ["nodes": "\(nodes.count)", "index": "\(copy.index)"]
    )
  }

  /// The offers of the members that respond. A member that has never been an etcd offers an empty log.
  private func offers(of members: [MemberID]) async -> [MemberID: Martletpb.V2Offer] {
    var offers: [MemberID: Martletpb.V2Offer] = [:]
    if members.contains(member.memberID) {
      offers[member.memberID] = offer
    }
    for id in members where id != member.memberID {
      let state = try? await member.peers.call(id, timeout: Self.peerTimeout) {
        (peer, options) async throws(RPCError) in
        try await peer.clusterState(Martletpb.ClusterStateRequest(), options: options)
      }
      guard let state, state.clusterID == member.clusterID.rawValue, state.memberID == id.rawValue
      else { continue }
      offers[id] = state.v2Offer ?? Martletpb.V2Offer()
    }
    return offers
  }

  /// Replaces the copy by a record that tells members which are taken over later to discard theirs.
  private func settle() -> Bool {
    do {
      try EtcdV2Copy.settled.write(in: directory)
    } catch {
      // The next start comes to the same decision again.
      member.logger.warning(
        "failed to discard the copy of etcd's v2 store",
        metadata: ["error": "\(error)"]
      )
    }
    publish(.settled)
    return true
  }

  private func publish(_ copy: EtcdV2Copy) {
    let offer = Martletpb.V2Offer(
      lastTerm: copy.lastTerm,
      lastIndex: copy.lastIndex,
      hasKeys: !copy.nodes.isEmpty,
      isSettled: copy.isSettled
    )
    published.withLock { $0 = offer }
  }
}
