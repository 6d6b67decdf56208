package import Logging
import MartletBase
package import MartletFlags
import MartletProxySupport
package import NIOCore

/// The flags of `martlet gateway start`.
package struct GatewayPlan: ProxyService {
  package static let command = StartCommand(
    of: "martlet gateway",
    summary: "Start a TCP gateway that forwards connections to the members of a cluster",
    flags: EndpointSource.flags + [
      Flag("discovery-srv", "DNS domain used to bootstrap initial cluster"),
      Flag("listen-addr", .string, "127.0.0.1:23790", "listen address"),
      Flag(
        "trusted-ca-file",
        "path to the client server TLS CA file for verifying the discovered endpoints when discovery-srv is provided."
      ),
      Flag("retry-delay", .duration, "1m0s", "duration of delay before retrying failed endpoints"),
    ]
  )

  package let logLevel = Logger.Level.info
  private let source: EndpointSource
  private let trustedCAFile: String
  /// Its endpoints are those of `--endpoints`.
  private let configuration: GatewayConfiguration

  package init(_ values: FlagValues) throws(FlagError) {
    source = try EndpointSource(values)
    trustedCAFile = values["trusted-ca-file"]
    guard trustedCAFile.isEmpty || (!source.domain.isEmpty && !source.acceptsInsecure) else {
      throw FlagError(
        "--trusted-ca-file only verifies the endpoints of --discovery-srv without --insecure-discovery. "
          + "Remove it: the gateway passes TLS through, and the members verify their clients"
      )
    }
    let retryDelay = TimeAmount(values.duration("retry-delay"))
    configuration = GatewayConfiguration(
      endpoints: try source.listed.map { text throws(FlagError) in
        try Self.parse(text, "endpoint")
      },
      listen: try Self.parse(values["listen-addr"], "listen address"),
      retryDelay: retryDelay
    )
    guard retryDelay > .zero else { throw FlagError("--retry-delay must be greater than 0") }
  }

  private static func parse(_ text: String, _ role: String) throws(FlagError) -> GatewayEndpoint {
    guard let endpoint = GatewayEndpoint(text) else {
      throw FlagError(#"error parsing \#(role) "\#(URLCredentials.masked(text))""#)
    }
    return endpoint
  }

  package func run(
    group: any EventLoopGroup,
    logger: Logger,
    while body: () async -> Void
  ) async throws {
    var configuration = configuration
    if !source.domain.isEmpty {
      let discovered = try await EndpointDiscovery(
        domain: source.domain,
        serviceName: source.serviceName,
        acceptsInsecure: source.acceptsInsecure,
        trustedCAFile: trustedCAFile,
        loop: group.next(),
        logger: logger
      ).endpoints()
      if !discovered.isEmpty { configuration.endpoints = discovered }
    }
    guard !configuration.endpoints.isEmpty else { throw EndpointSource.noEndpoints }
    try await TCPGateway(configuration: configuration, group: group, logger: logger).run(
      while: body
    )
  }
}
