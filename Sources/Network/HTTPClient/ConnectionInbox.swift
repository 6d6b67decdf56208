import MartletThreads
import NIOCore
import NIOHTTP1
import Synchronization

/// Carries the events of a connection from its event loop to the thread that waits for them. The connection stops
/// reading while that thread is behind.
final class ConnectionInbox: Sendable {
  enum Event: Sendable {
    /// A step of the connection's setup is complete.
    case ready(any Channel)
    /// A write has reached the socket.
    case sent
    /// A proxy's part of a handshake.
    case bytes(ByteBuffer)
    case response(HTTPClientResponsePart)
    case failed(any Error)
    case closed

    /// The approximate memory size of the event.
    fileprivate var cost: Int {
      switch self {
      case .bytes(let buffer), .response(.body(let buffer)): 128 + buffer.readableBytes
      default: 128
      }
    }
  }

  private static let unreadBytesMax = 512 << 10

  private let events = Mailbox<Event>()
  private let unreadBytes = Atomic<Int>(0)

  var isEmpty: Bool { unreadBytes.load(ordering: .sequentiallyConsistent) == 0 }

  fileprivate var isFull: Bool {
    unreadBytes.load(ordering: .sequentiallyConsistent) >= Self.unreadBytesMax
  }

  func post(_ event: Event) {
    unreadBytes.add(event.cost, ordering: .sequentiallyConsistent)
    events.post(event)
  }

  /// Waits for events, but at most for `timeout`. Lets `channel` read again if it had to stop.
  func take(timeout: Duration, from channel: (any Channel)?) -> [Event] {
    var taken: [Event] = []
    let deadline = MonotonicTime.now.advanced(byNanoseconds: timeout.wholeNanoseconds)
    events.takeAll(into: &taken, until: deadline)
    let cost = taken.reduce(0) { $0 + $1.cost }
    let before = unreadBytes.subtract(cost, ordering: .sequentiallyConsistent).oldValue
    if before >= Self.unreadBytesMax { channel?.read() }
    return taken
  }

  func close() { events.close() }
}

/// The last handler of a pipeline. Confined to the event loop.
final class InboxHandler<InboundIn>: ChannelDuplexHandler, RemovableChannelHandler {
  typealias OutboundIn = NIOAny

  private let inbox: ConnectionInbox
  private let event: (InboundIn) -> ConnectionInbox.Event

  init(_ inbox: ConnectionInbox, event: @escaping (InboundIn) -> ConnectionInbox.Event) {
    self.inbox = inbox
    self.event = event
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    inbox.post(event(unwrapInboundIn(data)))
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    inbox.post(.failed(error))
    context.close(promise: nil)
  }

  func read(context: ChannelHandlerContext) {
    if !inbox.isFull { context.read() }
  }
}
