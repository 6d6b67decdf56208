package import MartletBase
import MartletHTTP2
import MartletRPC
import MartletSockets
package import NIOCore

/// The limits and timeouts of a server. All have defaults that suit an etcd server.
package struct RPCServerConfiguration: Sendable {
  /// Appended to the error for an unknown service.
  package var unknownServiceHint = ""
  /// The web pages that are served, by default none. Nil: the HTTP handler serves a page itself, and checks origins.
  package var browsers: BrowserPolicy? = BrowserPolicy()
  /// The longest request message, decompressed: etcd's request limit and its overhead.
  package var messageBytesMax = 1_572_864 + (512 << 10)
  /// The most bytes of unfinished messages, and of plain HTTP requests over HTTP/2, that are held
  /// for all connections of an event loop. When there are more, requests are rejected on
  /// connections that hold more than `partialBytesPerConnectionMax`. (A client that sends many
  /// large messages at once sends a little of each in turn, so all of them are unfinished for
  /// long.)
  package var partialBytesMax: Int
  package var partialBytesPerConnectionMax: Int
  /// The most bytes of messages that are kept, on an event loop, for calls whose admission is
  /// pending; further calls are rejected.
  package var undecidedBytesMax: Int
  /// The most bytes of responses that one connection may leave unread: its further calls, except
  /// those with a request stream, wait until the client has read some. As many bytes of their
  /// requests are kept meanwhile; further calls are rejected.
  package var bufferedBytesPerConnectionMax: Int
  /// The most unsent bytes in a socket's buffer.
  let unsentBytesMax: Int
  /// A long chunk of an HTTP/1 body is copied in pieces of this size, because many responses may share its bytes.
  let httpPieceBytes: Int
  /// Bounds the memory of all connections together. It serves only one server.
  package var memoryGuard: MemoryGuard?
  /// The most calls that one connection may have open at a time.
  package var concurrentStreamsMax: UInt32 = 16_384
  /// How many bytes of a stream may wait for a slow reader before `isWritable` is false, and before flow
  /// control holds back further request messages of the stream.
  package var outputBufferedBytesMax = 256 << 10
  /// The flow-control windows of each stream and of the connection, in bytes; nil: as `HTTP2Configuration`
  /// has them.
  package var streamWindowBytes: UInt32?
  package var connectionWindowBytes: UInt32?
  /// How long the head of a request may take to arrive, and how long its one message or its body may then pause.
  package var requestArrivalTimeout = TimeAmount.seconds(60)
  /// How long a new connection may take to show which protocol it speaks.
  package var firstBytesTimeout = TimeAmount.seconds(10)
  /// How long an idle HTTP/1.1 connection is kept.
  package var httpIdleTimeout = TimeAmount.seconds(120)
  /// How long the response may take when an HTTP/1.1 client has closed its side of the connection,
  /// as it may be gone. A request that waits for an event gets no such time.
  package var halfClosedTimeout = TimeAmount.seconds(2)
  /// The longest body of a plain HTTP request.
  package var httpBodyBytesMax = 2 << 20
  /// The most connections, on all sockets together; more are closed as they come.
  package var connectionsMax = min(65_536, max(1, OpenFiles.limit - Self.ownFiles))
  /// Whether a connection beyond `connectionsMax` may instead replace one of the source that holds the most, and a user who holds
  /// the most must leave some to others (`UserConnections`).
  package var evictsConnections: Bool = false
  /// The length of a listening socket's queue of connections that are not accepted yet.
  package var backlog: Int32 = 4096
  /// The shortest time between a client's pings. A client that pings more often without need is cut off.
  package var keepaliveMinTime = TimeAmount.seconds(5)
  /// How long a connection is silent before it is pinged.
  package var keepaliveInterval = TimeAmount.hours(2)
  /// The timeout for the acknowledgement of such a ping.
  package var keepaliveTimeout = TimeAmount.seconds(20)
  /// File descriptors that connections must leave for the log, the store and the peers; as many as in etcd.
  private static let ownFiles = 150

  package init(memory: MemoryPlan = .unlimited) {
    partialBytesMax = memory.partialMessageBytesMax
    partialBytesPerConnectionMax = memory.connectionBytesMax
    undecidedBytesMax = memory.undecidedCallBytesMax
    bufferedBytesPerConnectionMax = memory.connectionBytesMax
    unsentBytesMax = memory.socketUnsentBytesMax
    httpPieceBytes = memory.httpPieceBytes
  }

  /// The settings of each HTTP/2 connection.
  var http2: HTTP2Configuration {
    var http2 = HTTP2Configuration()
    http2.concurrentStreamsMax = concurrentStreamsMax
    if let streamWindowBytes { http2.initialWindowBytes = streamWindowBytes }
    if let connectionWindowBytes { http2.connectionWindowBytes = connectionWindowBytes }
    // The margin allows metadata that is a little too long to be answered with a status instead of a reset.
    http2.headerListBytesMax = Metadata.bytesMax + (8 << 10)
    http2.streamBufferedBytesHigh = outputBufferedBytesMax
    http2.streamBufferedBytesLow = outputBufferedBytesMax / 4
    http2.keepalive.pingMinInterval = keepaliveMinTime
    http2.keepalive.pingInterval = keepaliveInterval
    http2.keepalive.pingTimeout = keepaliveTimeout
    http2.handshakeTimeout = firstBytesTimeout
    return http2
  }
}
