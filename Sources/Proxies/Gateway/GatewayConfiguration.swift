import MartletSockets
import NIOCore

/// The settings and limits of a gateway.
struct GatewayConfiguration: Sendable {
  /// There must be at least one.
  var endpoints: [GatewayEndpoint]
  /// An empty host stands for all addresses of the machine. With port 0, the system chooses a port.
  let listen: GatewayEndpoint
  /// The interval at which failed endpoints are tried again.
  let retryDelay: TimeAmount
  /// How long connecting to an endpoint may take before the next one is tried.
  var connectTimeout = TimeAmount.seconds(5)
  /// How long open connections may continue after the gateway was asked to stop.
  var drainTimeout = TimeAmount.seconds(5)
  /// When one end of a connection has closed, how long writing the remaining data to the other end may
  /// take.
  var lingerTimeout = TimeAmount.seconds(30)
  /// The most bytes that one read takes from a socket.
  var readBytesMax = 128 << 10
  /// When this many bytes wait to be written to a socket, nothing more is read from its partner.
  var bufferedBytesHigh = 256 << 10
  /// Reading from the partner continues when at most this many bytes are left to be written.
  var bufferedBytesLow = 64 << 10
  /// The most connections at a time. Further ones are closed immediately. Each connection needs two
  /// file descriptors.
  var connectionsMax = min(65_536, max(1, (OpenFiles.limit - Self.ownFiles) / 2))
  /// The length of the system's queue for connections that are not yet accepted.
  var backlog: Int32 = 4096
  /// TCP keepalive: the seconds of silence before the first probe, and between probes. The value is the
  /// default of Go's listeners.
  var keepaliveSeconds = 15
  /// File descriptors that are reserved for other uses than connections.
  private static let ownFiles = 100
}
