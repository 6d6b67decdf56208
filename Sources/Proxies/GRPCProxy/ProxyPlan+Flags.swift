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
    Flag("listen-addr", .string, "127.0.0.1:23790", "Address to listen on for client traffic"),
    Flag(
      "metrics-addr",
      "Additional address for /metrics and /health; https:// uses the proxy's TLS"
    ),
    Flag("cert-file", "TLS server certificate file for client connections"),
    Flag("key-file", "Private key file for --cert-file"),
    Flag("auto-tls", .bool, "", "Generate a self-signed certificate for client connections"),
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
    Flag("trusted-ca-file", "CA bundle for verifying client certificates, which are then required"),
    Flag("client-crl-file", "Certificate revocation list (CRL) file for client certificates"),
    Flag("listen-cipher-suites", .list, "", "Comma-separated TLS cipher suites for clients"),
    Flag(
      "max-concurrent-streams",
      .integer,
      "4294967295",
      "Maximum number of concurrent streams per client connection",
      range: 1...Int(UInt32.max)
    ),
    Flag("grpc-keepalive-min-time", .duration, "5s", "Minimum interval between a client's pings"),
    Flag(
      "grpc-keepalive-interval",
      .duration,
      "2h0m0s",
      "Idle time before a keepalive ping is sent to a client (0: never)"
    ),
    Flag(
      "grpc-keepalive-timeout",
      .duration,
      "20s",
      "Timeout for a client's response to a keepalive ping (0: no timeout)"
    ),
  ]

  private static let upstreamFlags = [
    Flag("cacert", "CA bundle for verifying the members' TLS certificates"),
    Flag("cert", "TLS client certificate file for connections to members"),
    Flag("key", "Private key file for --cert"),
    Flag("insecure-skip-tls-verify", .bool, "", "Skip member certificate verification (insecure)"),
    Flag(
      "max-send-bytes",
      .integer,
      "1572864",
      "Maximum size of a request sent to a member, in bytes",
      range: 1...Int(Int32.max)
    ),
    Flag(
      "max-recv-bytes",
      .integer,
      "2147483647",
      "Maximum size of a response received from a member, in bytes",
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
      "Address of this proxy, as registered and advertised to clients"
    ),
    Flag("resolver-prefix", "Key prefix under which proxies register; must be the same for all"),
    Flag(
      "resolver-ttl",
      .integer,
      "",
      "Time to live (TTL) of the registration, in seconds",
      range: 0...Int(Int32.max)
    ),
    Flag("namespace", "Prefix added to all keys; a namespace is not access control"),
    Flag(
      "experimental-serializable-ordering",
      .bool,
      "",
      "Never return an older revision for a serializable read than for an earlier read"
    ),
    Flag("debug", .bool, "", "Enable debug logging"),
    Flag(leasingFlag, "Key prefix for leasing, which is not supported"),
    Flag("enable-pprof", .bool, "", "No effect: Go profiling is not available"),
  ]
}
