package import MartletFlags
import MartletProxySupport
import MartletTLS

extension ProxyPlan {
  package static let command: StartCommand = StartCommand(
    of: "martlet grpc-proxy",
    summary: "Start a gRPC proxy that coalesces watches and lease renewals and caches reads",
    flags: EndpointSource.flags + listenFlags + upstreamFlags + serviceFlags
  )

  /// Leasing is not supported. The flag is rejected rather than ignored, because it would change the
  /// responses that clients get.
  static let leasingFlag = "experimental-leasing-prefix"

  private static let listenFlags = [
    Flag("listen-addr", .string, "127.0.0.1:23790", "listen address"),
    Flag(
      "metrics-addr",
      "Additional address for /metrics and /health; https:// uses the proxy's TLS"
    ),
    Flag("cert-file", "identify secure connections to the proxy using this TLS certificate file"),
    Flag("key-file", "identify secure connections to the proxy using this TLS key file"),
    Flag("auto-tls", .bool, "", "proxy TLS using generated certificates"),
    Flag("data-dir", .string, "default.proxy", "Directory for generated certificates"),
    Flag(
      "self-signed-cert-validity",
      .integer,
      "1",
      "Validity period of generated certificates, in years",
      range: 1...SelfSignedCertificate.validityYearsMax
    ),
    Flag("tls-min-version", .string, "TLS1.2", "Minimum TLS version: TLS1.2 or TLS1.3"),
    Flag("tls-max-version", "Maximum TLS version: TLS1.2 or TLS1.3 (empty: the newest)"),
    Flag("trusted-ca-file", "verify certificates of TLS-enabled secure proxy using this CA bundle"),
    Flag("client-crl-file", "proxy client certificate revocation list file."),
    Flag("listen-cipher-suites", .list, "", "Comma-separated TLS cipher suites for clients"),
    Flag(
      "max-concurrent-streams",
      .integer,
      "4294967295",
      "Maximum number of concurrent streams per client connection",
      range: 1...Int(UInt32.max)
    ),
    Flag(
      "grpc-keepalive-min-time",
      .duration,
      "5s",
      "Minimum interval duration that a client should wait before pinging proxy."
    ),
    Flag(
      "grpc-keepalive-interval",
      .duration,
      "2h0m0s",
      "Frequency duration of server-to-client ping to check if a connection is alive (0 to disable)."
    ),
    Flag(
      "grpc-keepalive-timeout",
      .duration,
      "20s",
      "Additional duration of wait before closing a non-responsive connection (0 to disable)."
    ),
  ]

  private static let upstreamFlags = [
    Flag("discovery-srv", "domain name to query for SRV records describing cluster endpoints"),
    Flag("cacert", "verify certificates of TLS-enabled secure etcd servers using this CA bundle"),
    Flag("cert", "identify secure connections with etcd servers using this TLS certificate file"),
    Flag("key", "identify secure connections with etcd servers using this TLS key file"),
    Flag(
      "share-cert-user",
      .bool,
      "",
      "Give every client without a token the permissions of the user that the Common Name of --cert names"
    ),
    Flag(
      "insecure-skip-tls-verify",
      .bool,
      "",
      "skip authentication of etcd server TLS certificates (CAUTION: this option should be enabled only for testing purposes)"
    ),
    Flag(
      "max-send-bytes",
      .integer,
      "1572864",
      "message send limits in bytes (default value is 1.5 MiB)",
      range: 1...Int(Int32.max)
    ),
    Flag(
      "max-recv-bytes",
      .integer,
      "2147483647",
      "message receive limits in bytes (default value is math.MaxInt32)",
      range: 1...Int(Int32.max)
    ),
    Flag(
      "dial-keepalive-time",
      .duration,
      "10s",
      "Idle time before a keepalive ping is sent to a member, at least 10s (0: never)"
    ),
    Flag("dial-keepalive-timeout", .duration, "5s", "Timeout for a member's response to a ping"),
    Flag("permit-without-stream", .bool, "", "Ping members even when no request is in flight"),
    Flag(
      "endpoints-auto-sync-interval",
      .duration,
      "",
      "Interval at which the endpoints are updated from the member list (0: never)"
    ),
  ]

  private static let serviceFlags = [
    Flag(
      "advertise-client-url",
      .string,
      "127.0.0.1:23790",
      "advertise address to register (must be reachable by client)"
    ),
    Flag(
      "resolver-prefix",
      "prefix to use for registering proxy (must be shared with other grpc-proxy members)"
    ),
    Flag(
      "resolver-ttl",
      .integer,
      "",
      "specify TTL, in seconds, when registering proxy endpoints",
      range: 0...Int(Int32.max)
    ),
    Flag("namespace", "Prefix added to all keys; a namespace is not access control"),
    Flag(
      "experimental-serializable-ordering",
      .bool,
      "",
      "Ensure serializable reads have monotonically increasing store revisions across endpoints."
    ),
    Flag(
      "memory-limit-bytes",
      .integer,
      "",
      "Memory that the proxy may use, at least 64 MiB (0: the limit of its cgroup or machine)",
      range: 0...Int.max
    ),
    Flag("debug", .bool, "", "Enable debug-level logging for grpc-proxy."),
    Flag(leasingFlag, "Key prefix for leasing, which is not supported"),
    Flag("enable-pprof", .bool, "", "No effect: Go profiling is not available"),
  ]
}
