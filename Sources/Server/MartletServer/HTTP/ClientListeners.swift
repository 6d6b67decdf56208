import Logging
import MartletConfiguration
import MartletEvents
import MartletMember
import MartletMembership
import MartletPeer
import MartletRPC
import MartletRPCServer
import MartletTLS
import NIOCore

/// The sockets of a member that clients and operators connect to.
struct ClientListeners {
  /// The bound addresses, as `127.0.0.1:2379`. A configured port 0 is replaced by the port that the
  /// system chose.
  struct Bound: Sendable {
    var client: [String] = []
    var http: [String] = []
    var metrics: [String] = []
    var peers: [String] = []
  }

  let server: RPCServer
  let configuration: ResolvedConfiguration
  let tls: MemberTLS
  /// The handler for the addresses of --listen-metrics-urls.
  let metricsHandler: any HTTPHandler
  let logger: Logger

  private static let enrollmentOnly = AnonymousAccess(
    methods: ["/martletpb.Enrollment/Authority", "/martletpb.Enrollment/Join"],
    reason: "this cluster requires a client certificate: use martletctl --config with the "
      + "administrator's file, or --cert and --key with the files from `martletctl user certificate`"
  )

  /// Binds the addresses of --listen-metrics-urls. Throws `StartError.listen`.
  func bindMetrics() async throws -> [String] {
    var options = ListenerOptions()
    options.reusesPort = configuration.source.socketReusePort
    options.servesCalls = false
    options.http = .other(metricsHandler)
    return try await bind(configuration.metricsListeners, options)
  }

  /// Binds the addresses that clients connect to. Throws `StartError.listen`.
  func bind() async throws -> Bound {
    var bound = Bound()
    var options = ListenerOptions()
    options.reusesPort = configuration.source.socketReusePort
    let isSplit = !configuration.clientHTTPListeners.isEmpty
    options.http = isSplit ? .none : .shared
    bound.client = try await bind(
      configuration.clientListeners,
      options,
      traffic: isSplit ? "grpc" : "grpc+http"
    )
    options.servesCalls = false
    options.http = .shared
    bound.http = try await bind(configuration.clientHTTPListeners, options, traffic: "http")
    return bound
  }

  /// `traffic` is what clients may send; nil for addresses that are not for them.
  private func bind(
    _ urls: [ServerURL],
    _ options: ListenerOptions,
    traffic: String? = nil
  ) async throws -> [String] {
    var addresses: [String] = []
    for (index, url) in urls.enumerated() {
      let sharing = urls.indices.filter { urls[$0].sharesAddress(with: url) }
      // URLs with http:// and https:// for the same address share one socket.
      if let first = sharing.first, first < index { continue }
      let isSecure = url.isSecure || sharing.contains { urls[$0].isSecure }
      let isPlain = !url.isSecure || sharing.contains { !urls[$0].isSecure }
      let isOld =
        configuration.oldAccess?.managedListeners.contains(where: url.sharesAddress) == false
      let tls: ServerTLS? = isOld ? tls.formerClient : tls.client
      var options = options
      options.isSecure = isSecure && !isPlain
      options.leavesIPv6 = url.sharesPort(withIPv6In: urls)
      let isManaged = tls?.settings.admitsAnonymousClients == true
      // With etcd's flags, a certificate names no user of the JSON gateway, as in etcd.
      options.identifiesHTTPClients = isManaged
      // A socket that also accepts plain connections serves clients without a certificate anyway.
      if options.isSecure, isManaged {
        options.anonymousAccess = Self.enrollmentOnly
      }
      do {
        let address = try await bind(
          url,
          options,
          isSecure ? setup(tls, acceptsPlain: isPlain) : nil
        )
        addresses.append(address)
        guard let traffic else { continue }
        let fields: Logger.Metadata = ["address": .string(address), "traffic": .string(traffic)]
        if isPlain { logger.log(.servesPlain, fields) }
        if isSecure { logger.log(.servesSecurely, fields) }
      } catch {
        throw StartError.listen(address: url.description, reason: RPCServer.listenReason(error))
      }
    }
    return addresses
  }

  private func bind(
    _ url: ServerURL,
    _ options: ListenerOptions,
    _ setup: ChannelSetup?
  ) async throws -> String {
    guard !url.isUnixSocket else {
      try await server.listen(on: .unix(path: url.host), options: options, setup: setup)
      return "unix:\(url.host)"
    }
    let address = RPCAddress.host(url.host, port: Int(url.port))
    let bound = try await server.listen(on: address, options: options, setup: setup)
    return "\(url.host):\(bound?.port ?? Int(url.port))"
  }

  private func setup(_ tls: ServerTLS?, acceptsPlain: Bool) -> ChannelSetup? {
    guard let tls else { return nil }
    return { channel in
      try tls.install(on: channel, acceptsPlain: acceptsPlain) {
        PeerIdentity(commonName: $0, serial: $1)
      }
    }
  }
}
