import Glibc
package import Logging
import MartletBase
import MartletDiscovery
import MartletEvents
import MartletFlags
import MartletRPC
import MartletSockets
import MartletTLS
package import NIOCore

/// The flags of a proxy, before names are resolved and files are read.
package struct ProxyPlan: Sendable {
  let configuration: ProxyConfiguration
  let listen: RPCAddress
  /// An additional address for metrics; nil for none.
  let metrics: RPCAddress?
  /// Whether that address has the same TLS as `listen`.
  let isMetricsSecure: Bool
  /// The values of `--endpoints`. With DNS discovery they are used only when it finds no usable
  /// endpoint, and the flag's default is not used at all.
  let endpoints: [String]
  let discoveryDomain: String
  let discoveryServiceName: String
  let acceptsInsecureRecords: Bool
  let upstreamTLS: ClientTLSSettings
  /// Nil when no certificate for connections to the proxy is given.
  let listenTLS: TLSSettings?
  /// The directory for a certificate that the proxy makes for itself; nil when it does not make one.
  let automaticTLSFolder: String?
  let automaticValidityYears: Int
  /// The TLS versions that are accepted on connections to the proxy.
  let listenVersions: (oldest: TLSProtocolVersion, newest: TLSProtocolVersion)
  /// Whether debug messages are logged.
  package let isDebug: Bool

  init(_ values: CommandFlagValues) throws(CommandFlags.Failure) {
    guard values.text(ProxyCommand.missing).isEmpty else {
      throw CommandFlags.Failure("--\(ProxyCommand.missing) is not built; leave it out")
    }
    configuration = try Self.configuration(values)
    listen = try Self.address(values.text("listen-addr"), "listen-addr")
    let metricsText = values.text("metrics-addr")
    metrics = metricsText.isEmpty ? nil : try Self.address(metricsText, "metrics-addr")
    discoveryDomain = values.text("discovery-srv")
    discoveryServiceName = values.text("discovery-srv-name")
    acceptsInsecureRecords = values.bool("insecure-discovery")
    let isFallback = discoveryDomain.isEmpty || values.isGiven("endpoints")
    endpoints = isFallback ? values.list("endpoints") : []
    for endpoint in endpoints { _ = try Self.address(endpoint, "endpoints") }
    guard !endpoints.isEmpty || !discoveryDomain.isEmpty else {
      throw CommandFlags.Failure("no endpoints found")
    }
    var upstreamTLS = ClientTLSSettings()
    upstreamTLS.authoritiesFile = values.text("cacert")
    upstreamTLS.certificateFile = values.text("cert")
    upstreamTLS.keyFile = values.text("key")
    upstreamTLS.skipsVerification = values.bool("insecure-skip-tls-verify")
    self.upstreamTLS = upstreamTLS
    listenVersions = try Self.versions(values)
    listenTLS = try Self.listenTLS(values, listenVersions)
    let isAutomatic = values.bool("auto-tls") && listenTLS == nil
    automaticTLSFolder = isAutomatic ? values.text("data-dir") + "/fixtures/proxy" : nil
    isMetricsSecure = metricsText.lowercased().hasPrefix("https://")
    guard !isMetricsSecure || listenTLS != nil || isAutomatic else {
      throw CommandFlags.Failure(
        "--metrics-addr with https needs --cert-file and --key-file, or --auto-tls"
      )
    }
    automaticValidityYears = values.integer("self-signed-cert-validity")
    isDebug = values.bool("debug")
  }

  private static func configuration(
    _ values: CommandFlagValues
  ) throws(CommandFlags.Failure) -> ProxyConfiguration {
    var configuration = ProxyConfiguration()
    configuration.namespace = Array(values.text("namespace").utf8)
    configuration.advertisedURL = values.text("advertise-client-url")
    configuration.hostName = hostName
    configuration.resolverPrefix = values.text("resolver-prefix")
    configuration.resolverTTLSeconds = Int64(values.integer("resolver-ttl"))
    let hasPrefix = !configuration.resolverPrefix.isEmpty
    let hasTTL = configuration.resolverTTLSeconds > 0
    guard !hasPrefix || hasTTL else {
      throw CommandFlags.Failure("invalid resolver-ttl \(configuration.resolverTTLSeconds)")
    }
    guard hasPrefix || !values.isGiven("resolver-ttl") else {
      throw CommandFlags.Failure("invalid resolver-prefix \"\"")
    }
    guard !hasPrefix || !configuration.advertisedURL.isEmpty else {
      throw CommandFlags.Failure("invalid advertise-client-url \"\"")
    }
    configuration.sendBytesMax = values.integer("max-send-bytes")
    configuration.receiveBytesMax = values.integer("max-recv-bytes")
    configuration.concurrentStreamsMax = min(
      UInt32(clamping: values.integer("max-concurrent-streams")),
      configuration.concurrentStreamsMax
    )
    configuration.ordersSerializableReads = values.bool("experimental-serializable-ordering")
    configuration.keepaliveMinTime = try time(values, "grpc-keepalive-min-time")
    configuration.keepaliveInterval = try time(values, "grpc-keepalive-interval")
    configuration.keepaliveTimeout = try time(values, "grpc-keepalive-timeout")
    let pingInterval = try time(values, "dial-keepalive-time")
    // Servers do not tolerate more frequent pings, and etcd's proxy has the same minimum.
    configuration.upstreamKeepaliveInterval = max(pingInterval, .seconds(10))
    configuration.upstreamKeepaliveTimeout = try time(values, "dial-keepalive-timeout")
    configuration.pingsIdleUpstreams = values.bool("permit-without-stream")
    let syncInterval = values.duration("endpoints-auto-sync-interval")
    configuration.endpointSyncInterval = syncInterval > .zero ? syncInterval : nil
    return configuration
  }

  private static func time(
    _ values: CommandFlagValues,
    _ name: String
  ) throws(CommandFlags.Failure) -> TimeAmount {
    let nanoseconds = GoDuration.nanoseconds(values.duration(name))
    guard nanoseconds >= 0 else {
      throw CommandFlags.Failure("--\(name) must not be negative")
    }
    // 0 disables the ping or the timeout: it is replaced by a time that never comes.
    return nanoseconds == 0 ? .hours(never) : .nanoseconds(nanoseconds)
  }

  /// A hundred years, in hours.
  private static let never: Int64 = 24 * 365 * 100

  private static func listenTLS(
    _ values: CommandFlagValues,
    _ versions: (oldest: TLSProtocolVersion, newest: TLSProtocolVersion)
  ) throws(CommandFlags.Failure) -> TLSSettings? {
    let (certificate, key) = (values.text("cert-file"), values.text("key-file"))
    let (authorities, revoked) = (values.text("trusted-ca-file"), values.text("client-crl-file"))
    guard !certificate.isEmpty || !key.isEmpty else {
      guard authorities.isEmpty, revoked.isEmpty else {
        throw CommandFlags.Failure("--trusted-ca-file and --client-crl-file need --cert-file")
      }
      return nil
    }
    guard !certificate.isEmpty, !key.isEmpty else {
      throw CommandFlags.Failure("--cert-file and --key-file are needed together")
    }
    var settings = TLSSettings(certificateFile: certificate, keyFile: key)
    settings.authoritiesFile = authorities
    settings.requiresClientCertificate = !authorities.isEmpty
    settings.revocationFile = revoked
    (settings.oldestVersion, settings.newestVersion) = versions
    do {
      for name in values.list("listen-cipher-suites") {
        settings.cipherSuites.append(try CipherSuite(named: name))
      }
      try settings.check()
    } catch {
      throw CommandFlags.Failure("--listen-cipher-suites: \(error)")
    }
    return settings
  }

  private static func versions(
    _ values: CommandFlagValues
  ) throws(CommandFlags.Failure) -> (oldest: TLSProtocolVersion, newest: TLSProtocolVersion) {
    func version(
      _ name: String,
      _ standard: TLSProtocolVersion
    ) throws(CommandFlags.Failure) -> TLSProtocolVersion {
      let text = values.text(name)
      if text.isEmpty { return standard }
      guard let version = TLSProtocolVersion(rawValue: text) else {
        throw CommandFlags.Failure(
          #"--\#(name): unexpected TLS version "\#(text)" (must be one of: TLS1.2, TLS1.3)"#
        )
      }
      return version
    }
    let versions = (try version("tls-min-version", .tls12), try version("tls-max-version", .tls13))
    guard versions.0 <= versions.1 else {
      throw CommandFlags.Failure("--tls-min-version is newer than --tls-max-version")
    }
    return versions
  }

  /// Reads `host:port`, with or without a scheme.
  private static func address(
    _ text: String,
    _ flag: String
  ) throws(CommandFlags.Failure) -> RPCAddress {
    guard let address = RPCAddress(endpoint: text) else {
      throw CommandFlags.Failure(#"--\#(flag): error parsing address "\#(text)""#)
    }
    return address
  }

  private static var hostName: String {
    var name = [CChar](repeating: 0, count: 256)
    guard gethostname(&name, name.count - 1) == 0 else { return "" }
    return String(decoding: name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }
}

extension RPCAddress {
  /// Reads `host:port` or `scheme://host:port`. Without a host, the address is 0.0.0.0.
  init?(endpoint text: String) {
    var rest = text[...]
    let lowered = text.lowercased()
    for scheme in ["http://", "https://"] where lowered.hasPrefix(scheme) {
      rest = rest.dropFirst(scheme.count)
    }
    if rest.hasSuffix("/") { rest = rest.dropLast() }
    guard !rest.contains("/"), let address = HostAndPort(rest), let port = address.portNumber
    else { return nil }
    self = .host(address.host.isEmpty ? "0.0.0.0" : String(address.host), port: Int(port))
  }
}

extension ProxyPlan {
  /// The TLS of connections to the servers: HTTP/2 is negotiated for calls, but not for pages.
  private typealias DialingTLS = (calls: ReloadingClientTLS, pages: ReloadingClientTLS)

  /// Makes and starts the proxy. Throws errors whose text is meant for the operator.
  package func start(group: any EventLoopGroup, logger: Logger) async throws -> GRPCProxy {
    let urls = try await resolveEndpoints()
    let dialing = try makeDialingTLS(urls, logger)
    let endpoints = makeEndpoints(urls, dialing)
    // The hosts in SRV records may not form valid addresses.
    guard !endpoints.isEmpty else { throw CommandFlags.Failure("no endpoints found") }
    let proxy = GRPCProxy(
      configuration: configuration,
      endpoints: endpoints,
      group: group,
      logger: logger,
      makeEndpoints: { makeEndpoints($0, dialing) }
    )
    try await proxy.start()
    do {
      let listening = try makeListenTLS(logger)
      let setup = listening.map(Self.setup)
      let bound = try await Self.bind(listen) { try await proxy.listen(on: $0, setup: setup) }
      if let metrics {
        _ = try await Self.bind(metrics) {
          try await proxy.listenForMetrics(on: $0, setup: isMetricsSecure ? setup : nil)
        }
      }
      let fields: Logger.Metadata = ["address": "\(bound?.text ?? listen.description)"]
      logger.log(.proxyListens, fields)
      logger.log(.proxyServes, fields)
      if let dialing {
        proxy.runUntilStop { await dialing.calls.watchFiles() }
        proxy.runUntilStop { await dialing.pages.watchFiles() }
      }
      if let listening { proxy.runUntilStop { await listening.watchFiles() } }
    } catch {
      await proxy.stop()
      throw error
    }
    return proxy
  }

  /// Calls `body` to bind the address. Throws errors whose text is meant for the operator.
  private static func bind(
    _ address: RPCAddress,
    _ body: (RPCAddress) async throws -> SocketAddress?
  ) async throws -> SocketAddress? {
    do {
      return try await body(address)
    } catch {
      throw CommandFlags.Failure("cannot listen on \(address): \(RPCServer.listenReason(error))")
    }
  }

  /// The servers' addresses, from DNS discovery or the flags.
  private func resolveEndpoints() async throws -> [String] {
    var urls = endpoints
    if !discoveryDomain.isEmpty {
      let found = try await ClientServices.endpoints(
        of: discoveryDomain,
        serviceName: discoveryServiceName
      )
      let usable = found.filter { $0.isSecure || acceptsInsecureRecords }
      if !usable.isEmpty { urls = usable.map(\.url) }
    }
    return urls
  }

  /// Whether connections to the server at this address are encrypted.
  private func isSecure(_ url: String) -> Bool {
    upstreamTLS != ClientTLSSettings() || url.lowercased().hasPrefix("https://")
  }

  /// The TLS settings of connections to the servers; nil when no connection will be encrypted. Avoids
  /// loading the system's certificate authorities without need, which takes long.
  private func makeDialingTLS(_ urls: [String], _ logger: Logger) throws -> DialingTLS? {
    // The members may later publish addresses with https.
    let mayChange = configuration.endpointSyncInterval != nil
    guard mayChange || urls.contains(where: isSecure) else { return nil }
    let tls = try ReloadingClientTLS(upstreamTLS, logger: logger)
    if let name = tls.commonName {
      logger.log(.proxyHasName(name), ["cert": "\(upstreamTLS.certificateFile)"])
    }
    var pageSettings = upstreamTLS
    pageSettings.applicationProtocols = []
    return (tls, try ReloadingClientTLS(pageSettings, logger: logger))
  }

  /// Makes the endpoints with these addresses, and sets up TLS for those that need it.
  private func makeEndpoints(_ urls: [String], _ tls: DialingTLS?) -> [ProxyEndpoint] {
    urls.compactMap { url in
      guard let address = RPCAddress(endpoint: url) else { return nil }
      guard isSecure(url) else { return ProxyEndpoint(address: address) }
      guard let tls, case .host(let host, _) = address else { return nil }
      var endpoint = ProxyEndpoint(address: address) { try tls.calls.install(on: $0, host: host) }
      endpoint.pageSetup = { try tls.pages.install(on: $0, host: host) }
      return endpoint
    }
  }

  private func makeAutomaticTLS() throws -> TLSSettings? {
    guard let automaticTLSFolder, case .host(let host, _) = listen else { return nil }
    let files = try SelfSignedCertificate.ensure(
      in: automaticTLSFolder,
      hosts: [host],
      validityYears: automaticValidityYears
    )
    var settings = TLSSettings(certificateFile: files.certificate, keyFile: files.key)
    (settings.oldestVersion, settings.newestVersion) = listenVersions
    return settings
  }

  private func makeListenTLS(_ logger: Logger) throws -> ServerTLS? {
    try (listenTLS ?? makeAutomaticTLS()).map { try ServerTLS($0, logger: logger) }
  }

  /// Sets up TLS on connections to the proxy.
  private static func setup(_ tls: ServerTLS) -> RPCServer.ChannelSetup {
    { channel in try tls.install(on: channel) { PeerIdentity(commonName: $0) } }
  }
}
