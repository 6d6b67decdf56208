import Logging
import MartletBase
import MartletConfiguration
import MartletEnrollment
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletPeer
import MartletProto
import MartletStartRules
import NIOCore
import Synchronization

extension MemberStart {
  private static let callersMax: Int = 16

  /// Opens the peer port for as long as the members of a running cluster take to call a missing one again. Returns their URLs.
  func listenForCallers() async throws -> [ServerURL] {
    let peer = PeerConfiguration(
      clusterID: ClusterID(0),
      memberID: .none,
      serverVersion: Version.etcdCompatible,
      configuration.source
    )
    let callers = CallerList()
    var handlers = PeerHandlers(received: { _, _ in }, unreachable: { _ in })
    handlers.noteCaller = { urls in
      callers.urls.withLock { $0.formUnion(urls.prefix(max(0, Self.callersMax - $0.count))) }
    }
    let transport = try PeerTransport(peer, handlers: handlers, tls: makeTLS(), logger: logger)
    // The former peers of a restored member trust only the authorities in its data.
    if let credentials = facts.directory.data?.store?.credentials {
      try renewer?.recoverAuthorities(from: Martletpb.CredentialTable(decoding: credentials))
    }
    listeners = nil
    do {
      _ = try await transport.listen(on: configuration.peerListeners)
      try await Task.sleep(for: .nanoseconds(peer.reconnectDelayMax.nanoseconds * 3 / 2))
    } catch {
      await transport.stop()
      guard let error = error as? PeerListenError else { throw error }
      throw StartError.listen(address: error.address, reason: error.reason)
    }
    await transport.stop()
    return callers.urls.withLock { Array($0) }
  }

  private final class CallerList: Sendable {
    let urls = Mutex<Set<ServerURL>>([])
  }
}
