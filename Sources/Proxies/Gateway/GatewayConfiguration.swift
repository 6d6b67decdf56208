import MartletSockets
package import NIOCore

/// The settings and limits of a gateway.
package struct GatewayConfiguration: Sendable {
  /// There must be at least one.
  package var endpoints: [GatewayEndpoint]
  /// A host name or an address. When empty, all addresses of the machine.
  package var listenHost: String
  /// When 0, the system chooses a port.
  package var listenPort: Int
  /// The interval at which failed endpoints are tried again.
  package var retryDelay = TimeAmount.minutes(1)
  /// How long connecting to an endpoint may take before the next one is tried.
  package var connectTimeout = TimeAmount.seconds(5)
  /// How long open connections may continue after the gateway was asked to stop.
  package var drainTimeout = TimeAmount.seconds(5)
  /// When one end of a connection has closed, how long writing the remaining data to the other end may
  /// take.
  package var lingerTimeout = TimeAmount.seconds(30)
  /// The most bytes that one read takes from a socket.
  package var readBytesMax = 128 << 10
  /// When this many bytes wait to be written to a socket, nothing more is read from its partner.
  package var bufferedBytesHigh = 256 << 10
  /// Reading from the partner continues when at most this many bytes are left to be written.
  package var bufferedBytesLow = 64 << 10
  /// The most connections at a time. Further ones are closed immediately. Each connection needs two
  /// file descriptors.
  package var connectionsMax = min(65_536, max(1, (OpenFiles.limit - Self.ownFiles) / 2))
  /// The length of the system's queue for connections that are not yet accepted.
  package var backlog: Int32 = 4096
  /// TCP keepalive: the seconds of silence before the first probe, and between probes. The value is the
  /// default of Go's listeners.
  package var keepaliveSeconds = 15
  /// File descriptors that are reserved for other uses than connections.
  private static let ownFiles = 100

  package init(endpoints: [GatewayEndpoint], listenHost: String, listenPort: Int) {
    self.endpoints = endpoints
    self.listenHost = listenHost
    self.listenPort = listenPort
  }
}
