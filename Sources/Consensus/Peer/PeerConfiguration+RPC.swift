import MartletMembership
import MartletRPC
import MartletRPCServer
import MartletTLS
import NIOCore

/// An address needs TLS, but this member has none configured for its peers.
struct MissingTLSError: Error, CustomStringConvertible {
  let url: ServerURL

  var description: String { "\(url) requires TLS, but --peer-cert-file is not set" }
}

extension RPCAddress {
  init(_ url: ServerURL) {
    self = url.isUnixSocket ? .unix(path: url.host) : .host(url.host, port: Int(url.port))
  }
}

extension PeerConfiguration {
  /// The configuration of connections to an address of a peer.
  func client(
    for url: ServerURL,
    tls: PeerTLS?
  ) throws(MissingTLSError) -> RPCClientConfiguration {
    var rpc = try Self.client(for: url, tls: tls?.client, connectTimeout: connectTimeout)
    rpc.sourceAddress = sourceAddress
    rpc.keepaliveInterval = keepaliveInterval
    rpc.keepaliveTimeout = keepaliveTimeout
    return rpc
  }

  static func client(
    for url: ServerURL,
    tls: ReloadingClientTLS?,
    connectTimeout: TimeAmount
  ) throws(MissingTLSError) -> RPCClientConfiguration {
    var rpc = RPCClientConfiguration()
    rpc.connectTimeout = connectTimeout
    rpc.messageBytesMax = answerBytesMax
    guard url.isSecure else { return rpc }
    guard let tls else { throw MissingTLSError(url: url) }
    let host = url.isUnixSocket ? "" : url.host
    rpc.isSecure = true
    rpc.setup = { channel in try tls.install(on: channel, host: host) }
    return rpc
  }

  /// The longest response that is accepted from a peer, in bytes. It can hold the entry of the largest request.
  private static let answerBytesMax = 33 << 20

  /// The message for a client that has connected to the peer port.
  package static let wrongPortHint: String =
    "this is the member's peer port; clients use its client port, 2379 by default"

  /// The configuration of the peer port.
  var server: RPCServerConfiguration {
    var server = RPCServerConfiguration(memory: memory)
    server.unknownServiceHint = ": \(Self.wrongPortHint)"
    server.firstBytesTimeout = ServerTLS.peerHandshakeTimeout
    server.messageBytesMax = messageBytesMax
    server.partialBytesPerConnectionMax = 2 * messageBytesMax
    server.concurrentStreamsMax = Self.callsPerConnectionMax
    server.connectionsMax = Self.connectionsMax
    server.streamWindowBytes = Self.windowBytes
    server.connectionWindowBytes = 2 * Self.windowBytes
    server.keepaliveMinTime = .nanoseconds(keepaliveInterval.nanoseconds / 2)
    server.keepaliveInterval = keepaliveInterval
    server.keepaliveTimeout = listeningKeepaliveTimeout
    return server
  }

  private static let callsPerConnectionMax: UInt32 = 256
  private static let connectionsMax = 1024
  /// The flow-control window of a stream: enough for 100 MB/s with a round trip of 80 ms.
  private static let windowBytes: UInt32 = 8 << 20
}
