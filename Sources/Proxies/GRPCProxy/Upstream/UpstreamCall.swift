import MartletBase
import MartletHTTP2
import MartletRPC

/// Receives the responses and the end of a call to a server, on the event loop.
protocol UpstreamSink: AnyObject {
  /// A complete message. Its bytes are valid only during this call.
  func upstreamReceived(_ message: UnsafeRawBufferPointer)
  /// The call has ended. Nothing is called after this.
  func upstreamEnded(_ end: CallEnd)
}

/// A call to one of the servers. Confined to the event loop.
final class UpstreamCall {
  let headers: HeaderBlock
  /// Nil when the call has ended or was cancelled: later messages are dropped.
  private(set) var sink: (any UpstreamSink)?
  /// The requests that are not yet sent, and those that may have to be sent again.
  private var messages: [SharedBytes] = []
  private var isHalfClosed = false
  private var isPaused = false
  private var attachment: (connection: ClientLoopConnection, id: CallID)?
  /// How many times the call was started at a server.
  private(set) var attempts = 0

  init(headers: HeaderBlock, sink: any UpstreamSink) {
    self.headers = headers
    self.sink = sink
  }

  func send(_ message: SharedBytes) {
    guard sink != nil else { return }
    if let attachment {
      message.withUnsafeBytes { attachment.connection.send(attachment.id, $0) }
    } else {
      messages.append(message)
    }
  }

  func halfClose() {
    isHalfClosed = true
    if let attachment { attachment.connection.halfClose(attachment.id) }
  }

  /// Cancels the call. Its sink is not called again.
  func cancel() {
    sink = nil
    messages = []
    if let attachment { attachment.connection.cancel(attachment.id) }
    attachment = nil
  }

  /// Whether the call can be started again when no server has processed it, because all of its requests
  /// are still in `messages`.
  var isRestartable: Bool { sink != nil && isHalfClosed }

  /// Pauses or resumes the server's responses by flow control.
  func setPaused(_ isPaused: Bool) {
    self.isPaused = isPaused
    if let attachment { attachment.connection.setPaused(attachment.id, isPaused) }
  }

  // MARK: From the link

  /// Starts the call on a connection. Returns false when the connection accepts no further call at the
  /// moment.
  func attach(_ connection: ClientLoopConnection, token: Int) -> Bool {
    guard let id = connection.start(headers: headers, token: token) else { return false }
    attachment = (connection, id)
    attempts += 1
    for message in messages { message.withUnsafeBytes { connection.send(id, $0) } }
    if isHalfClosed {
      connection.halfClose(id)
    } else {
      messages = []
    }
    if isPaused { connection.setPaused(id, true) }
    return true
  }

  /// The server has not processed the call, which now waits for another connection.
  func detach() {
    attachment = nil
  }

  func received(_ message: UnsafeRawBufferPointer) {
    sink?.upstreamReceived(message)
  }

  func finish(_ end: CallEnd) {
    let sink = sink
    self.sink = nil
    attachment = nil
    messages = []
    sink?.upstreamEnded(end)
  }
}

extension CallEnd {
  /// The status for the clients of a stream that should have continued.
  var streamStatus: RPCStatus {
    status == .ok ? .unavailable("the server has ended the stream") : status
  }
}
