import MartletSockets
import NIOCore
import NIOPosix

/// Opens connections to endpoints.
struct Dialer: Sendable {
  let configuration: GatewayConfiguration

  /// Connects to an endpoint. The channel does not read until it is told to; `initialize` adds its
  /// handlers.
  func connect(
    to endpoint: GatewayEndpoint,
    on eventLoop: any EventLoop,
    initialize: @escaping @Sendable (any Channel) throws -> Void
  ) -> EventLoopFuture<any Channel> {
    ClientBootstrap.dialing(on: eventLoop)
      .connectTimeout(configuration.connectTimeout)
      .channelOption(.autoRead, value: false)
      .channelOption(.allowRemoteHalfClosure, value: true)
      .channelOption(.tcpOption(.tcp_nodelay), value: 1)
      .channelOption(.socketOption(.so_keepalive), value: 1)
      .channelOption(.tcpOption(.keepIdle), value: configuration.keepaliveSeconds)
      .channelOption(.tcpOption(.keepInterval), value: configuration.keepaliveSeconds)
      .channelOption(.maxMessagesPerRead, value: 1)
      .channelOption(.recvAllocator, value: configuration.receiveAllocator)
      .channelOption(.writeBufferWaterMark, value: configuration.waterMark)
      .connect(host: endpoint.host, port: endpoint.port)
      // A channel initializer would run for each address of the host that is tried.
      .flatMapThrowing { channel in
        try initialize(channel)
        return channel
      }
  }
}

extension Error {
  /// Whether connecting failed because this machine ran out of a resource, such as file descriptors, so
  /// that the endpoint is not to blame.
  var isShortageHere: Bool {
    switch self {
    case let error as IOError: error.isShortage
    case let error as NIOConnectionError:
      error.connectionErrors.contains { $0.error.isShortageHere }
    default: false
    }
  }
}

extension GatewayConfiguration {
  private static let readBytesMin = 1 << 10
  private static let readBytesInitial = 4 << 10

  var receiveAllocator: any RecvByteBufferAllocator {
    AdaptiveRecvByteBufferAllocator(
      minimum: Self.readBytesMin,
      initial: Self.readBytesInitial,
      maximum: readBytesMax
    )
  }

  var waterMark: ChannelOptions.Types.WriteBufferWaterMark {
    .init(low: bufferedBytesLow, high: bufferedBytesHigh)
  }
}
