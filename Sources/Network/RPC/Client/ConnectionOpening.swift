import MartletBase
import MartletHTTP2
import NIOCore

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// A connection that is not ready yet: TCP is connected, but the TLS handshake and the server's SETTINGS are
/// still to come. What listens there may not be a gRPC server at all, or one that hangs. Confined to the
/// event loop.
final class ConnectionOpening {
  private let channel: any Channel
  private let promise: EventLoopPromise<ClientLoopConnection>
  private let errors = FirstErrorHandler()
  private let isSecure: Bool
  private var timer: Scheduled<Void>?
  /// Whether the server's SETTINGS have arrived.
  var isAnswered = false

  var ready: EventLoopFuture<ClientLoopConnection> { promise.futureResult }
  var eventLoop: any EventLoop { channel.eventLoop }

  /// `deadline` is the time by which the connection must be ready. It also covers the connecting of TCP.
  init(_ channel: any Channel, deadline: NIODeadline, isSecure: Bool) {
    self.channel = channel
    self.isSecure = isSecure
    promise = channel.eventLoop.makePromise()
    timer = channel.eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(deadline: deadline) {
      self.fail(.silent)
      self.channel.close(promise: nil)
    }
  }

  /// Adds the last handlers of the pipeline, after those for TLS.
  func install(_ http2: HTTP2Connection) {
    do {
      try channel.pipeline.syncOperations.addHandler(errors)
      try channel.pipeline.syncOperations.addHandler(http2)
    } catch {
      // The channel was closed in the meantime.
      fail(.closed)
      channel.close(promise: nil)
    }
  }

  func abandon() {
    fail(.abandoned)
    channel.close(promise: nil)
  }

  func succeed(_ connection: ClientLoopConnection) {
    timer?.cancel()
    timer = nil
    channel.pipeline.syncOperations.removeHandler(errors, promise: nil)
    promise.succeed(connection)
  }

  /// Ends the attempt with an error. Whatever has happened, no call was sent to the server. Without effect
  /// after the first time.
  func fail(_ reason: ConnectionFailure) {
    timer?.cancel()
    timer = nil
    let reason = reason == .closed && isSecure ? .closedWithTLS : reason
    promise.fail(errors.first ?? reason)
  }
}

/// Allows the code that asked for a connection to give it up before it is ready. Confined to the event loop.
package final class ConnectionAttempt: @unchecked Sendable {
  private let eventLoop: any EventLoop
  private weak var opening: ConnectionOpening?
  private var isAbandoned = false

  init(on eventLoop: any EventLoop) {
    self.eventLoop = eventLoop
  }

  func abandon() {
    eventLoop.assertInEventLoop()
    isAbandoned = true
    opening?.abandon()
  }

  func opens(_ opening: ConnectionOpening) {
    eventLoop.assertInEventLoop()
    self.opening = opening
    if isAbandoned { opening.abandon() }
  }
}

/// Why a connection did not become ready although TCP was connected.
enum ConnectionFailure: Error, Hashable, CustomStringConvertible {
  case silent
  case closed
  case closedWithTLS
  case notHTTP2
  case leaving
  /// The client has given up the attempt.
  case abandoned

  init(_ reason: HTTP2CloseReason) {
    self =
      switch reason {
      case .protocolError: .notHTTP2
      case .handshakeTimeout, .keepaliveTimeout: .silent
      case .finished, .peerClosed, .closedLocally, .abuse, .internalError: .closed
      }
  }

  var kind: ConnectionFault.Kind {
    switch self {
    case .silent: .silent
    case .closed, .closedWithTLS: .closed
    case .notHTTP2, .leaving, .abandoned: .other
    }
  }

  var description: String {
    switch self {
    case .silent: "the server accepted the connection but did not respond"
    case .closed: "the server closed the connection immediately; if it requires TLS, use https://"
    case .closedWithTLS: "the server closed the TLS connection before it responded"
    case .notHTTP2: "the server does not support HTTP/2"
    case .leaving: "the server is shutting down"
    case .abandoned: "the client is closed"
    }
  }
}

/// Remembers the first error of a connection's pipeline, such as a certificate that does not verify. That the
/// server has closed the socket does not count: `ConnectionFailure` explains it better than the system.
private final class FirstErrorHandler: ChannelInboundHandler, RemovableChannelHandler {
  typealias InboundIn = ByteBuffer

  private(set) var first: (any Error)?

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    let isClosed = [ECONNRESET, EPIPE].contains((error as? IOError)?.errnoCode)
    if first == nil, !isClosed { first = error }
    context.fireErrorCaught(error)
  }
}
