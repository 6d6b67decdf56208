import MartletFlags
import MartletTLS

/// The result of reading a command line `martlet grpc-proxy ...`.
package enum ProxyCommand: Sendable {
  case serve(ProxyPlan)
  /// Print the text to standard output and exit with 0.
  case print(String)
  /// Print the text to standard error and exit with 1.
  case fail(String)

  /// Reads the arguments after `grpc-proxy`.
  package init(arguments: [String]) {
    switch Self.flags.group(arguments) {
    case .help: self = .print(Self.help)
    case .unknown(let word):
      self = .fail(
        #"Error: unknown command "\#(word)" for "martlet grpc-proxy""# + "\n" + Self.help
      )
    case .command(let arguments):
      do {
        switch try Self.flags.read(arguments) {
        case .help: self = .print(Self.flags.help)
        case .values(let values): self = .serve(try ProxyPlan(values))
        }
      } catch {
        self = .fail("Error: \(error.text)\n\(Self.flags.usage)\n")
      }
    }
  }

  private static let help = """
    grpc-proxy related command

    Usage:
      martlet grpc-proxy [command]

    Available Commands:
      start       start the grpc proxy
    """

  static let flags = CommandFlags(
    command: "martlet grpc-proxy start",
    summary: "start the grpc proxy",
    flags: listenFlags + serverFlags + connectionFlags + serviceFlags + otherFlags
  )

  private static let listenFlags: [CommandFlags.Flag] = [
    .init("listen-addr", .text, "127.0.0.1:23790", "listen address"),
    .init(
      "metrics-addr",
      .text,
      "listen for endpoint /metrics requests on an additional interface; https:// uses the proxy's TLS"
    ),
    .init(
      "cert-file",
      .text,
      "identify secure connections to the proxy using this TLS certificate file"
    ),
    .init("key-file", .text, "identify secure connections to the proxy using this TLS key file"),
    .init("auto-tls", .bool, "proxy TLS using generated certificates"),
    .init("data-dir", .text, "default.proxy", "Data directory for generated certificates"),
    .init(
      "self-signed-cert-validity",
      .integer(1...SelfSignedCertificate.validityYearsMax),
      "1",
      "The validity period of the generated certificates, unit is year"
    ),
    .init(
      "tls-min-version",
      .text,
      "TLS1.2",
      "Minimum TLS version supported by the proxy. Possible values: TLS1.2, TLS1.3."
    ),
    .init(
      "tls-max-version",
      .text,
      "Maximum TLS version supported by the proxy. Possible values: TLS1.2, TLS1.3 (empty is the newest)."
    ),
    .init(
      "trusted-ca-file",
      .text,
      "verify certificates of TLS-enabled secure proxy using this CA bundle"
    ),
    .init("client-crl-file", .text, "proxy client certificate revocation list file."),
    .init(
      "listen-cipher-suites",
      .list,
      "Comma-separated list of supported TLS cipher suites between client/proxy (empty will be "
        + "auto-populated)."
    ),
    .init(
      "max-concurrent-streams",
      .integer(1...Int(UInt32.max)),
      "4294967295",
      "Maximum concurrent streams that each client can open at a time."
    ),
    .init(
      "grpc-keepalive-min-time",
      .duration,
      "5s",
      "Minimum interval duration that a client should wait before pinging proxy."
    ),
    .init(
      "grpc-keepalive-interval",
      .duration,
      "2h0m0s",
      "Frequency duration of server-to-client ping to check if a connection is alive (0 to disable)."
    ),
    .init(
      "grpc-keepalive-timeout",
      .duration,
      "20s",
      "Additional duration of wait before closing a non-responsive connection (0 to disable)."
    ),
  ]

  private static let serverFlags: [CommandFlags.Flag] = [
    .init("endpoints", .list, "127.0.0.1:2379", "comma separated etcd cluster endpoints"),
    .init(
      "discovery-srv",
      .text,
      "domain name to query for SRV records describing cluster endpoints"
    ),
    .init("discovery-srv-name", .text, "service name to query when using DNS discovery"),
    .init("insecure-discovery", .bool, "accept insecure SRV records"),
    .init(
      "cacert",
      .text,
      "verify certificates of TLS-enabled secure etcd servers using this CA bundle"
    ),
    .init(
      "cert",
      .text,
      "identify secure connections with etcd servers using this TLS certificate file"
    ),
    .init("key", .text, "identify secure connections with etcd servers using this TLS key file"),
    .init(
      "insecure-skip-tls-verify",
      .bool,
      "skip authentication of etcd server TLS certificates (CAUTION: this option should be enabled "
        + "only for testing purposes)"
    ),
    .init(
      "max-send-bytes",
      .integer(1...Int(Int32.max)),
      "1572864",
      "message send limits in bytes (default value is 1.5 MiB)"
    ),
    .init(
      "max-recv-bytes",
      .integer(1...Int(Int32.max)),
      "2147483647",
      "message receive limits in bytes (default value is math.MaxInt32)"
    ),
  ]

  private static let connectionFlags: [CommandFlags.Flag] = [
    .init(
      "dial-keepalive-time",
      .duration,
      "10s",
      "Silence after which the proxy pings an etcd server, 10s at least (0 to disable)."
    ),
    .init(
      "dial-keepalive-timeout",
      .duration,
      "5s",
      "Additional duration of wait before closing a non-responsive connection to an etcd server."
    ),
    .init(
      "permit-without-stream",
      .bool,
      "Enable the proxy to send keepalive pings to etcd servers even with no active RPCs."
    ),
    .init(
      "endpoints-auto-sync-interval",
      .duration,
      "Interval at which the etcd endpoints are replaced by what the members publish (0 to disable)."
    ),
  ]

  private static let serviceFlags: [CommandFlags.Flag] = [
    .init(
      "advertise-client-url",
      .text,
      "127.0.0.1:23790",
      "advertise address to register (must be reachable by client)"
    ),
    .init(
      "resolver-prefix",
      .text,
      "prefix to use for registering proxy (must be shared with other grpc-proxy members)"
    ),
    .init(
      "resolver-ttl",
      .integer(0...Int(Int32.max)),
      "specify TTL, in seconds, when registering proxy endpoints"
    ),
    .init(
      "namespace",
      .text,
      "string to prefix to all keys for namespacing requests; this is not access control"
    ),
    .init(
      "experimental-serializable-ordering",
      .bool,
      "Ensure serializable reads have monotonically increasing store revisions across endpoints."
    ),
    .init("debug", .bool, "Enable debug-level logging for grpc-proxy."),
  ]

  /// Leasing is not supported. The flag is refused rather than ignored, because it would change the
  /// answers that clients get.
  static let missing = "experimental-leasing-prefix"

  private static let otherFlags: [CommandFlags.Flag] = [
    .init(missing, .text, "not built"),
    .init("enable-pprof", .bool, "no effect: there are no profiles of Go's"),
  ]
}
