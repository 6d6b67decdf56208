import MartletBase
import MartletRPC
import MartletRaft
import MartletReplica
import NIOCore
import Synchronization

/// One stream of messages to one peer, which is opened again whenever it is lost. Confined to its event
/// loop. Its extensions send messages, connect, and handle the peer's responses.
final class PeerLink: @unchecked Sendable {
  /// The kind of messages that a stream carries.
  enum Lane: String {
    /// Appends, and proposals for the leader.
    case entries = "entries"
    /// Heartbeats, votes and answers, which must never wait behind a long message.
    case control = "control"

    init(_ message: RaftMessage) {
      self = message.kind == .app || message.kind == .propose ? .entries : .control
    }
  }

  enum State {
    case idle
    case connecting
    /// Connected; the peer's greeting is awaited.
    case greeting
    case open
    /// The next attempt begins when this timer fires.
    case waiting(Scheduled<Void>)
    case closed
  }

  /// When the control stream was opened; nil while it is not open. May be read on any thread.
  let openSince = Mutex<UInt64?>(nil)
  /// Whether to compress, as far as the open stream has shown. May be read on any thread.
  let compression: Mutex<CompressionPolicy>
  var writer = BatchWriter()
  let lane: Lane
  let peer: PeerContext
  let returnStreams: ReturnStreams
  weak var transport: PeerTransport?
  var state = State.idle
  var backoff: Backoff
  /// For the handshakes, and again for the greeting.
  var openingTimeout: GrowingTimeout
  var portCheck = PortCheck()
  var copyVerdict = CopyVerdict()
  var queue: OutboundQueue
  /// Whether sending pauses between two compressed batches.
  var isYielding: Bool = false
  /// Which of the peer's addresses is tried.
  var urlIndex = 0
  var connection: LinkConnection?
  var attempt = 0
  var greetingTimer: Scheduled<Void>?

  init(_ lane: Lane, to peer: PeerContext, transport: PeerTransport) {
    self.lane = lane
    self.peer = peer
    self.transport = transport
    compression = Mutex(CompressionPolicy(peer.configuration.compression))
    returnStreams = transport.returnStreams
    openingTimeout = GrowingTimeout(peer.configuration.connectTimeout)
    backoff = Backoff(
      min: .nanoseconds(max(1, peer.configuration.reconnectDelayMin.nanoseconds)),
      max: .nanoseconds(peer.configuration.reconnectDelayMax.nanoseconds)
    )
    queue = OutboundQueue(
      messagesMax: peer.configuration.queuedMessagesMax,
      bytesMax: peer.configuration.queuedBytesMax
    )
  }

  var isOpen: Bool { if case .open = state { true } else { false } }
}
