// Flags for how the initial members find each other.
extension FlagTable {
  static let discovery: [ServerFlag] = [
    ServerFlag(
      "discovery",
      .text(\.discoveryURL),
      "URL of a v2 discovery service. Not supported: use --discovery-endpoints."
    ),
    ServerFlag(
      "discovery-token",
      .text(\.discoveryService.token),
      "Name of the new cluster at the discovery service. The key "
        + "/_etcd/registry/<token>/_config/size there holds the cluster size."
    ),
    ServerFlag(
      "discovery-srv",
      .text(\.discoverySRV),
      "Domain whose DNS SRV records list the initial members."
    ),
    ServerFlag(
      "discovery-srv-name",
      .text(\.discoverySRVName),
      "Suffix of the service name in DNS SRV discovery: _etcd-server-<suffix>."
    ),
    ServerFlag(
      "discovery-endpoints",
      .list(\.discoveryService.endpoints),
      "Client endpoints of the etcd cluster that serves as the discovery service."
    ),
    ServerFlag(
      "discovery-dial-timeout",
      .duration(\.discoveryService.dialTimeout),
      "Timeout for connecting to the discovery service."
    ),
    ServerFlag(
      "discovery-request-timeout",
      .duration(\.discoveryService.requestTimeout),
      "Timeout for a request to the discovery service."
    ),
    ServerFlag(
      "discovery-keepalive-time",
      .duration(\.discoveryService.keepaliveTime),
      "Idle time before a keepalive ping is sent to the discovery service."
    ),
    ServerFlag(
      "discovery-keepalive-timeout",
      .duration(\.discoveryService.keepaliveTimeout),
      "Timeout for the discovery service's response to a keepalive ping."
    ),
    ServerFlag(
      "discovery-insecure-transport",
      .bool(\.discoveryService.isPlain),
      "Use http instead of https for discovery endpoints without a scheme."
    ),
    ServerFlag(
      "discovery-insecure-skip-tls-verify",
      .bool(\.discoveryService.skipsVerification),
      "Skip verification of the discovery service's certificate (insecure)."
    ),
    ServerFlag(
      "discovery-cert",
      .text(\.discoveryService.certificateFile),
      "TLS client certificate file for the discovery service."
    ),
    ServerFlag(
      "discovery-key",
      .text(\.discoveryService.keyFile),
      "Private key file for --discovery-cert."
    ),
    ServerFlag(
      "discovery-cacert",
      .text(\.discoveryService.authoritiesFile),
      "CA bundle for verifying the discovery service's certificate."
    ),
    ServerFlag(
      "discovery-user",
      .text(\.discoveryService.user),
      "User name[:password] for authentication with the discovery service."
    ),
    ServerFlag(
      "discovery-password",
      .text(\.discoveryService.password),
      "Password for --discovery-user."
    ),
    ignored(
      "discovery-fallback",
      .choice(["exit", "proxy"], nil),
      default: "exit",
      "Behavior when discovery fails. The member always exits: there is no v2 proxy."
    ),
    ignored("discovery-proxy", .text(nil), "HTTP proxy for v2 discovery, which is not supported."),
  ]
}
