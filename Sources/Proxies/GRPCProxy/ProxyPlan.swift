import Glibc
package import Logging
import MartletBase
import MartletDiscovery
import MartletEvents
package import MartletFlags
import MartletProxySupport
import MartletRPC
import MartletRPCServer
import MartletSockets
import MartletTLS
import MartletURLs
package import NIOCore

/// The flags of `martlet grpc-proxy start`.
package struct ProxyPlan: ProxyService {
  let configuration: ProxyConfiguration
  let listen: RPCAddress
  /// An additional address for metrics; nil for none.
  let metrics: RPCAddress?
  /// Whether that address has the same TLS as `listen`.
  let isMetricsSecure: Bool
  let source: EndpointSource
  let upstreamTLS: ClientTLSSettings
  /// Whether clients without a token act as the user of the proxy's certificate.
  let sharesCertificateUser: Bool
  /// Nil when connections to the proxy are not encrypted.
  let listenTLS: TransportSecurityPlan?
  /// The directory for a generated certificate.
  let certificateDirectory: String
  package let logLevel: Logger.Level

  package init(_ values: FlagValues) throws(FlagError) {
    guard values[Self.leasingFlag].isEmpty else {
      throw FlagError("--\(Self.leasingFlag) is not supported")
    }
    configuration = try Self.configuration(values)
    listen = try Self.address(values["listen-addr"], "listen-addr")
    let metricsText = values["metrics-addr"]
    metrics = metricsText.isEmpty ? nil : try Self.address(metricsText, "metrics-addr")
    source = try EndpointSource(values)
    for endpoint in source.listed { _ = try Self.address(endpoint, "endpoints") }
    var upstreamTLS = ClientTLSSettings()
    upstreamTLS.authoritiesFile = values["cacert"]
    upstreamTLS.certificateFile = values["cert"]
    upstreamTLS.keyFile = values["key"]
    upstreamTLS.skipsVerification = values.bool("insecure-skip-tls-verify")
    self.upstreamTLS = upstreamTLS
    sharesCertificateUser = values.bool("share-cert-user")
    guard !sharesCertificateUser || !upstreamTLS.certificateFile.isEmpty else {
      throw FlagError("--share-cert-user requires --cert")
    }
    let hosts: [String] = if case .host(let host, _) = listen { [host] } else { [] }
    let years = Int(values.integer("self-signed-cert-validity"))
    listenTLS = try Self.listenTLS(values).map {
      TransportSecurityPlan($0, hosts: hosts, validityYears: years)
    }
    guard listenTLS != nil || !Self.isHTTPS(values["listen-addr"]) else {
      throw FlagError("--listen-addr with https requires --cert-file and --key-file, or --auto-tls")
    }
    logLevel = values.bool("debug") ? .debug : .info
    certificateDirectory = values["data-dir"] + "/fixtures/proxy"
    isMetricsSecure = Self.isHTTPS(metricsText)
    guard !isMetricsSecure || listenTLS != nil else {
      throw FlagError(
        "--metrics-addr with https requires --cert-file and --key-file, or --auto-tls"
      )
    }
  }

  private static func configuration(_ values: FlagValues) throws(FlagError) -> ProxyConfiguration {
    var configuration = ProxyConfiguration()
    configuration.namespace = Array(values["namespace"].utf8)
    configuration.advertisedURL = values["advertise-client-url"]
    configuration.hostName = hostName
    configuration.resolverPrefix = values["resolver-prefix"]
    configuration.resolverTTLSeconds = values.integer("resolver-ttl")
    let hasPrefix = !configuration.resolverPrefix.isEmpty
    let hasTTL = configuration.resolverTTLSeconds > 0
    guard !hasPrefix || hasTTL else {
      throw FlagError("invalid resolver-ttl \(configuration.resolverTTLSeconds)")
    }
    guard hasPrefix || !values.isSet("resolver-ttl") else {
      throw FlagError("invalid resolver-prefix \"\"")
    }
    guard !hasPrefix || !configuration.advertisedURL.isEmpty else {
      throw FlagError("invalid advertise-client-url \"\"")
    }
    configuration.memoryLimitBytes = Int(values.integer("memory-limit-bytes"))
    guard !(1..<MemoryPlan.limitBytesMin).contains(configuration.memoryLimitBytes) else {
      throw FlagError("--memory-limit-bytes must be at least \(MemoryPlan.limitBytesMin), or 0")
    }
    configuration.sendBytesMax = Int(values.integer("max-send-bytes"))
    configuration.receiveBytesMax = Int(values.integer("max-recv-bytes"))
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

  private static func time(_ values: FlagValues, _ name: String) throws(FlagError) -> TimeAmount {
    let nanoseconds = GoDuration.nanoseconds(values.duration(name))
    guard nanoseconds >= 0 else {
      throw FlagError("--\(name) must not be negative")
    }
    // 0 disables the ping or the timeout: it is replaced by a time that never comes.
    return nanoseconds == 0 ? .hours(never) : .nanoseconds(nanoseconds)
  }

  /// A hundred years, in hours.
  private static let never: Int64 = 24 * 365 * 100

  /// The settings name no certificate when one is to be generated.
  private static func listenTLS(_ values: FlagValues) throws(FlagError) -> TLSSettings? {
    var settings = TLSSettings(certificateFile: values["cert-file"], keyFile: values["key-file"])
    settings.oldestVersion = try version(values, "tls-min-version") ?? .tls12
    settings.newestVersion = try version(values, "tls-max-version") ?? .tls13
    guard settings.oldestVersion <= settings.newestVersion else {
      throw FlagError("--tls-min-version is newer than --tls-max-version")
    }
    guard settings.certificateFile.isEmpty == settings.keyFile.isEmpty else {
      throw FlagError("--cert-file and --key-file must be given together")
    }
    do {
      try settings.useCipherSuites(named: values.trimmedList("listen-cipher-suites"))
    } catch {
      throw FlagError("--listen-cipher-suites: \(error)")
    }
    settings.authoritiesFile = values["trusted-ca-file"]
    settings.requiresClientCertificate = !settings.authoritiesFile.isEmpty
    settings.revocationFile = values["client-crl-file"]
    guard !settings.certificateFile.isEmpty else {
      guard settings.authoritiesFile.isEmpty, settings.revocationFile.isEmpty else {
        throw FlagError("--trusted-ca-file and --client-crl-file require --cert-file")
      }
      return values.bool("auto-tls") ? settings : nil
    }
    guard settings.revocationFile.isEmpty || settings.requiresClientCertificate else {
      throw FlagError("--client-crl-file requires --trusted-ca-file")
    }
    return settings
  }

  private static func version(
    _ values: FlagValues,
    _ name: String
  ) throws(FlagError) -> TLSProtocolVersion? {
    let text = values[name]
    let version = TLSProtocolVersion(rawValue: text)
    guard version == nil, !text.isEmpty else { return version }
    throw FlagError(
      #"--\#(name): unexpected TLS version "\#(text)" (must be one of: TLS1.2, TLS1.3)"#
    )
  }

  /// Reads `host:port`, with or without a scheme.
  private static func address(_ text: String, _ flag: String) throws(FlagError) -> RPCAddress {
    guard let address = RPCAddress(endpoint: text) else {
      throw FlagError(#"--\#(flag): error parsing address "\#(URLCredentials.masked(text))""#)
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
    guard let url = URLParts(endpoint: text), url.isHTTP, !url.hasPath, let port = url.port
    else { return nil }
    self = .host(url.host.isEmpty ? "0.0.0.0" : url.host, port: port)
  }
}

extension ProxyPlan {
  /// The TLS of connections to the servers: HTTP/2 is negotiated for calls, but not for pages.
  private typealias DialingTLS = (
    calls: ReloadingClientTLS, pages: ReloadingClientTLS, user: CertificateUser
  )

  package func run(
    group: any EventLoopGroup,
    logger: Logger,
    while body: () async -> Void
  ) async throws {
    let urls = try await resolveEndpoints()
    let dialing = try makeDialingTLS(urls, logger)
    let endpoints = makeEndpoints(urls, dialing)
    // The hosts in SRV records may not form valid addresses.
    guard !endpoints.isEmpty else { throw EndpointSource.noEndpoints }
    let listening = try listenTLS?.makeTLS(directory: certificateDirectory, logger: logger)
    let setup = listening.map(Self.setup)
    let proxy = GRPCProxy(
      configuration,
      endpoints: endpoints,
      ownUser: sharesCertificateUser ? nil : dialing?.user,
      group: group,
      logger: logger
    )
    var jobs: [GRPCProxy.Job] = []
    if let listening { jobs.append { await listening.watchFiles() } }
    if let dialing {
      jobs.append { await dialing.calls.watchFiles() }
      jobs.append { await dialing.pages.watchFiles() }
    }
    if let interval = configuration.endpointSyncInterval {
      // A proxy that uses TLS never falls back to a member's unencrypted URL.
      let usesTLS: Bool = urls.contains(where: isSecure)
      let sync = EndpointSync(upstream: proxy.upstream, logger: logger) { advertised in
        makeEndpoints(usesTLS ? advertised.filter(Self.isHTTPS) : advertised, dialing)
      }
      jobs.append { await sync.run(every: interval) }
    }
    try await proxy.run(jobs: jobs) {
      let bound = try await proxy.listen(on: listen, setup: setup)
      if let metrics {
        _ = try await proxy.listen(
          on: metrics,
          servesCalls: false,
          setup: isMetricsSecure ? setup : nil
        )
      }
      let fields: Logger.Metadata = ["address": "\(bound?.text ?? listen.description)"]
      logger.log(.proxyListens, fields)
      logger.log(.proxyServes, fields)
      await body()
    }
  }

  /// The servers' addresses, from DNS discovery or the flags.
  private func resolveEndpoints() async throws -> [String] {
    guard !source.domain.isEmpty else { return source.listed }
    let usable = try await ClientServices.endpoints(
      of: source.domain,
      serviceName: source.serviceName
    )
    .filter { $0.isSecure || source.acceptsInsecure }
    return usable.isEmpty ? source.listed : usable.map(\.url)
  }

  /// Whether connections to the server at this address are encrypted.
  private func isSecure(_ url: String) -> Bool {
    upstreamTLS != ClientTLSSettings() || Self.isHTTPS(url)
  }

  private static func isHTTPS(_ url: String) -> Bool { url.lowercased().hasPrefix("https://") }

  /// The TLS settings of connections to the servers; nil when no connection will be encrypted. Avoids
  /// loading the system's certificate authorities without need, which takes long.
  private func makeDialingTLS(_ urls: [String], _ logger: Logger) throws -> DialingTLS? {
    // The members may later publish addresses with https.
    let mayChange = configuration.endpointSyncInterval != nil
    guard mayChange || urls.contains(where: isSecure) else { return nil }
    let tls = try ReloadingClientTLS(upstreamTLS, logger: logger)
    if let name = tls.commonName {
      logger.log(
        .proxyHasName(name, isShared: sharesCertificateUser),
        ["cert": "\(upstreamTLS.certificateFile)"]
      )
    }
    var pageSettings = upstreamTLS
    pageSettings.applicationProtocols = []
    return (tls, try ReloadingClientTLS(pageSettings, logger: logger), CertificateUser(tls))
  }

  /// Makes the endpoints with these addresses, and sets up TLS for those that need it.
  private func makeEndpoints(_ urls: [String], _ tls: DialingTLS?) -> [UpstreamEndpoint] {
    urls.compactMap { url in
      guard let address = RPCAddress(endpoint: url) else { return nil }
      guard isSecure(url) else { return UpstreamEndpoint(address: address, setup: nil) }
      guard let tls, case .host(let host, _) = address else { return nil }
      var endpoint = UpstreamEndpoint(address: address) {
        try tls.calls.install(on: $0, host: host)
        tls.user.noteConnection()
      }
      endpoint.pageSetup = { try tls.pages.install(on: $0, host: host) }
      return endpoint
    }
  }

  /// Sets up TLS on connections to the proxy.
  private static func setup(_ tls: ServerTLS) -> ChannelSetup {
    { channel in try tls.install(on: channel) { PeerIdentity(commonName: $0, serial: $1) } }
  }
}
