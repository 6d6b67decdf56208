import MartletPeer
import Synchronization

/// Withholds the peers' addresses from the transport until it is opened, so that a member whose repair is delayed does not
/// connect to them. Thread-safe.
final class PeerGate: Sendable {
  private let transport: PeerTransport
  private let state: Mutex<(isOpen: Bool, peers: [PeerAddress]?)>

  init(_ transport: PeerTransport, isOpen: Bool) {
    self.transport = transport
    state = Mutex((isOpen, nil))
  }

  func update(peers: [PeerAddress]) {
    state.withLock { state in
      if state.isOpen { transport.update(peers: peers) } else { state.peers = peers }
    }
  }

  func open() {
    state.withLock { state in
      state.isOpen = true
      if let peers = state.peers.take() { transport.update(peers: peers) }
    }
  }
}
