import Logging
package import MartletBase
import MartletMembership
import MartletRPC
import NIOCore
import Synchronization

// Open connections outlast a change of certificates or authorities, so only a new handshake shows that a member could reconnect.
extension PeerTransport {
  /// The results of `checkHandshakes` for the peers that are still connected.
  package var handshakeFailures: [(peer: MemberID, fault: ConnectionFault)] {
    traffic.filter { connectedSince($0.peer) != nil }.compactMap { peer, traffic in
      traffic.contact.withLock { $0.handshakeFailure }.map { (peer, $0) }
    }
  }

  /// Opens a further connection to each peer that is connected with TLS, and closes it again.
  package func checkHandshakes() async {
    await withDiscardingTaskGroup { group in
      for node in traffic.compactMap({ node($0.peer) }) where node.connectedSince != nil {
        group.addTask { await self.checkHandshake(with: node.peer) }
      }
    }
  }

  private func checkHandshake(with peer: PeerContext) async {
    var failure: ConnectionFault?
    do throws(RPCError) {
      if let url = peer.routes.preferredFirst.first, url.isSecure {
        _ = try await Self.clusterState(
          at: url,
          tls: peer.tls?.client,
          from: configuration.sourceAddress,
          timeout: Duration(Self.probeTimeout)
        )
      }
    } catch {
      // Other failures say nothing about the certificates. A server that rejects a client's names only closes the connection.
      guard error.fault.kind.isOfTLS || error.fault.kind == .closed else { return }
      failure = error.fault
    }
    let previous = peer.traffic.contact.withLock { exchange(&$0.handshakeFailure, with: failure) }
    guard let failure, previous == nil else { return }
    logger.warning(
      "a new TLS connection to a peer fails; only the open connections still work",
      metadata: ["remote-peer-id": "\(peer.id)", "error": "\(failure)"]
    )
  }
}
