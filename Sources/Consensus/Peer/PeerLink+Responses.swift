import Logging
import MartletBase
import MartletEvents
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletRPC
import MartletRaft
import MartletReplica
import NIOCore
import Synchronization

// Handles the events of the connection: the peer's greeting, its messages, and the end of the stream.
extension PeerLink {
  /// The cause when the peer is a gRPC server that does not know the path.
  private static let etcdText =
    "the peer is not Martlet, probably still etcd; all members of a cluster must run Martlet"

  func received(_ message: UnsafeRawBufferPointer, on link: LinkConnection) {
    guard link === connection else { return }
    guard case .greeting = state else { return receivedBatch(message, on: link) }
    guard let greeting = try? Martletpb.PeerGreeting(decoding: message) else {
      failed(link.url, "cannot decode the peer's greeting")
      return
    }
    if let complaint = peer.metadata.complaint(about: greeting) {
      let isForeign: Bool = greeting.clusterID != peer.configuration.clusterID.rawValue
      failed(link.url, complaint, isForeign ? .otherCluster : .other)
      return
    }
    let level: FeatureLevel = peer.handlers.clusterLevel()
    if let objection = peer.traffic.contact.withLock({ $0.judge(greeting, at: level) }) {
      return failed(link.url, objection)
    }
    do throws(RPCStatus) {
      let incarnations: Martletpb.IncarnationTable = greeting.holders ?? .init()
      link.epoch = try peer.configuration.incarnations.admit(incarnations, wasDialed: true)
    } catch {
      return failed(link.url, error.message)
    }
    greetingTimer?.cancel()
    greetingTimer = nil
    backoff.reset()
    openingTimeout.reset()
    portCheck.end()
    copyVerdict = CopyVerdict()
    state = .open
    measureRoundTrip(of: link)
    peer.routes.prefer(link.url)
    pair()
    switch lane {
    case .control: noteActive(greeting)
    case .entries: peer.handlers.connected(peer.id)
    }
    if peer.logOnce.forget() || lane == .control {
      peer.logger.log(
        .streamOpened,
        [
          "remote-peer-id": "\(peer.id)", "url": "\(link.url)", "lane": "\(lane.rawValue)",
          "remote-peer-version": "\(greeting.serverVersion)",
        ]
      )
    }
    pump()
  }

  private func receivedBatch(_ bytes: UnsafeRawBufferPointer, on link: LinkConnection) {
    guard link.isPaired else { return }
    guard link.epoch == peer.configuration.incarnations.epoch else {
      return failed(link.url, IncarnationRegistry.outdated.message)
    }
    peer.traffic.receivedBytes.add(bytes.count, ordering: .relaxed)
    let arena = Arena()
    defer { withExtendedLifetime(arena) {} }
    do {
      let batch = try Martletpb.RaftBatch.View(decoding: bytes, in: arena)
      let messages = try RaftDecoder.messages(batch, from: peer.id, to: peer.configuration.memberID)
      transport?.receivedOnReturn(messages, from: peer.id)
    } catch {
      peer.traffic.receiveFailures.add(1, ordering: .relaxed)
      failed(link.url, "invalid message from the peer: \(error)")
    }
  }

  private func noteActive(_ greeting: Martletpb.PeerGreeting) {
    peer.traffic.opened()
    peer.traffic.contact.withLock { $0.noteConnection(to: greeting.instance) }
    peer.traffic.copies.withLock { $0.streamOpened(to: greeting.instance) }
    peer.handlers.offered(peer.id, FeatureLevel(greeting.offeredLevel))
    peer.handlers.priority(peer.id, Int(clamping: greeting.leaderPriority))
    peer.logger.log(.peerActive, ["peer-id": "\(peer.id)"])
    openSince.withLock { $0 = PeerTransport.now }
  }

  func ended(_ status: RPCStatus, on link: LinkConnection) {
    guard link === connection else { return }
    if status.code == .permissionDenied, status.kind == .callerRemoved {
      peer.handlers.selfRemoved(peer.id)
    }
    if status.kind == .callerReplaced { peer.handlers.selfIsReplaced() }
    let timeout = peer.configuration.keepaliveInterval + peer.configuration.keepaliveTimeout
    if status.kind == .callerIsCopy,
      copyVerdict.noteRejection(at: .now(), streamTimeout: timeout)
    {
      peer.handlers.selfIsCopy()
    }
    failed(
      link.url,
      status.code == .unimplemented ? Self.etcdText : status.description,
      status.kind == .otherCluster ? .otherCluster : .other
    )
  }

  func writable(on link: LinkConnection) {
    guard link === connection else { return }
    compression.withLock { $0.noteWritable(at: .now()) }
    pump()
  }

  func closed(_ link: LinkConnection) {
    guard link === connection else { return }
    connection = nil
    failed(link.url, "the connection was lost")
  }
}
