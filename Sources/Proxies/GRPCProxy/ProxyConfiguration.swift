import NIOCore

/// The settings and limits of a proxy.
struct ProxyConfiguration: Sendable {
  /// The prefix of all keys that clients use; empty for none.
  var namespace: [UInt8] = []
  /// The address that MemberList and the registration contain. When it is empty, MemberList is
  /// forwarded to the servers.
  var advertisedURL = ""
  var hostName = ""
  /// The prefix of the keys by which proxies register, within the namespace. When it is empty, the
  /// proxy does not register.
  var resolverPrefix = ""
  var resolverTTLSeconds: Int64 = 0
  /// The longest request that is sent to a server, and the longest message that is accepted from one,
  /// in bytes.
  var sendBytesMax = 1_572_864
  var receiveBytesMax = Int(Int32.max)
  /// Whether serializable reads never return an older revision than an earlier read. When a
  /// response is too old, another server is asked. The cache is not used then.
  var ordersSerializableReads = false
  /// The most responses in the cache.
  var cacheEntriesMax = 2048
  /// The value of `--memory-limit-bytes`.
  var memoryLimitBytes: Int = 0
  /// The most calls that one connection may have open at the same time.
  var concurrentStreamsMax: UInt32 = 16_384
  /// For these three settings see `RPCServerConfiguration`.
  var keepaliveMinTime = TimeAmount.seconds(5)
  var keepaliveInterval = TimeAmount.hours(2)
  var keepaliveTimeout = TimeAmount.seconds(20)
  /// How long a connection to a server may be silent before a keepalive ping is sent, and how long
  /// its acknowledgement may take.
  var upstreamKeepaliveInterval = TimeAmount.seconds(10)
  var upstreamKeepaliveTimeout = TimeAmount.seconds(5)
  /// Whether pings are also sent on a connection without open calls.
  var pingsIdleUpstreams = false
  /// How often the servers' addresses are replaced by those that the members publish; nil for never.
  var endpointSyncInterval: Duration?
  var connectTimeout = TimeAmount.seconds(5)
  /// How long open calls may continue after the proxy was asked to stop.
  var drainTimeout = TimeAmount.seconds(5)

  var answersMemberList: Bool { !advertisedURL.isEmpty }

  /// The prefix of registrations as the servers know it. Registrations are within the namespace, as
  /// with etcd's proxy.
  var registrationPrefix: [UInt8] { namespace + Array("\(resolverPrefix)/".utf8) }
}
