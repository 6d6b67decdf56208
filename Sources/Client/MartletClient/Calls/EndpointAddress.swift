import Logging
import MartletBase
import MartletRPC
import MartletSockets
import MartletTLS
import MartletURLs
import NIOCore

/// A parsed endpoint address from a configuration.
struct EndpointAddress: Hashable {
  /// As it was given.
  let text: String
  let address: RPCAddress
  let isSecure: Bool

  static let defaultPort = 2379

  /// Reads `http://host:port`, `https://host:port`, `host:port`, `host` or `unix:///path`. Schemes
  /// are case-insensitive. Without one, `isSecure` decides. Throws `invalidArgument`.
  init(_ text: String, isSecure: Bool) throws(ClientError) {
    self.text = text
    // The path of a socket is taken literally.
    if let prefix = ["unix://", "unixs://"].first(where: { text.lowercased().hasPrefix($0) }),
      text.count > prefix.count
    {
      self.isSecure = prefix == "unixs://"
      address = .unix(path: String(text.dropFirst(prefix.count)))
      return
    }
    guard let url = URLParts(endpoint: text, defaultScheme: isSecure ? "https" : "http"),
      url.isHTTP, !url.host.isEmpty, url.port != 0, !url.hasPath
    else {
      let shown: String = URLCredentials.masked(text)
      throw .invalid("\"\(shown)\" is not an endpoint such as http://127.0.0.1:2379")
    }
    self.isSecure = url.scheme == "https"
    address = .host(url.host, port: url.port ?? Self.defaultPort)
  }

  /// The endpoint, to which a connection is made when it is first used.
  func makeEndpoint(
    _ configuration: ClientConfiguration,
    tls: TLSSource?,
    group: any EventLoopGroup
  ) -> Endpoint {
    var rpc = RPCClientConfiguration()
    rpc.messageBytesMax = configuration.responseBytesMax
    rpc.connectTimeout = TimeAmount(configuration.connectTimeout)
    rpc.keepaliveInterval = TimeAmount(configuration.keepaliveInterval)
    rpc.keepaliveTimeout = TimeAmount(configuration.keepaliveTimeout)
    rpc.inputBufferedBytesMax = Self.streamBufferedBytesMax
    rpc.streamWindowBytes = Self.streamWindowBytes
    rpc.wideStreams = Self.wideStreams
    // A stream whose reader is slow holds back only itself, however many there are.
    rpc.connectionWindowBytes = Self.connectionWindowBytes
    rpc.rotation = AddressRotation()
    rpc.isSecure = isSecure
    let tls = isSecure ? tls : nil
    let host = if case .host(let host, _) = address { host } else { "" }
    rpc.setup = { [faults = configuration.faults] channel in
      try faults?.admit(channel)
      try tls?.current.install(on: channel, host: host)
    }
    let logger = configuration.logger
    let name = text
    rpc.onPingsRefused = { interval in
      logger.warning(
        "the server rejected keepalive pings as too frequent; increasing the interval",
        metadata: ["endpoint": "\(name)", "seconds": "\(interval.nanoseconds / 1_000_000_000)"]
      )
    }
    let client = RPCClient(address: address, group: group, configuration: rpc)
    return Endpoint(address: self, client: client, tls: tls)
  }

  /// The bytes that are buffered for a slow reader of one stream before flow control pauses the
  /// member, and the window that the member may send beyond that.
  static let streamBufferedBytesMax = 128 << 10
  static let streamWindowBytes: UInt32 = 256 << 10
  /// That window holds one watch response, which is too little to follow thousands of events per second.
  static let wideStreams: (windowBytes: Int, countMax: Int) = (4 << 20, 16)
  static let connectionWindowBytes: UInt32 = 1 << 30
}
