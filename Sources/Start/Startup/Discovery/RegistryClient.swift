import MartletConfiguration
import MartletEventLoops
import MartletFlags
import MartletMembership
import MartletProto
import MartletRPC
import MartletTLS
import NIOCore

/// Calls the discovery service, at whichever of its addresses answers. Only one task may use it,
/// which calls `close` at the end.
struct RegistryClient {
  private let plan: DiscoveryPlan
  private let clients: [RPCClient]
  /// The index of the client that answered last.
  private var index = 0
  /// The auth token from the service; empty before the log-in, or when none is needed.
  private var token = ""
  private var needsLogin: Bool

  /// Longer responses are rejected, so that a faulty service cannot fill this member's memory.
  private static let answerBytesMax = 16 << 20

  /// Does not connect yet. Throws `TLSError` or `ThreadError`.
  init(_ plan: DiscoveryPlan) throws {
    self.plan = plan
    needsLogin = plan.user != nil
    let hasTLS = plan.urls.contains { $0.isSecure }
    let tls = hasTLS ? try ClientTLS(plan.tls) : nil
    let loop: any EventLoop = try EventLoops.shared()
    clients = plan.urls.map { url in
      var rpc = RPCClientConfiguration()
      rpc.connectTimeout = TimeAmount(plan.settings.dialTimeout)
      rpc.messageBytesMax = Self.answerBytesMax
      if plan.settings.keepaliveTime > .zero {
        rpc.keepaliveInterval = TimeAmount(plan.settings.keepaliveTime)
        rpc.keepaliveTimeout = TimeAmount(plan.settings.keepaliveTimeout)
      }
      if let tls, url.isSecure {
        rpc.isSecure = true
        let host = url.isUnixSocket ? "" : url.host
        rpc.setup = { channel in try tls.install(on: channel, host: host) }
      }
      return RPCClient(
        address: url.isUnixSocket
          ? .unix(path: url.host) : .host(url.host, port: Int(url.port)),
        group: loop,
        configuration: rpc
      )
    }
  }

  func close() async {
    for client in clients { await client.shutdown() }
  }

  mutating func range(
    _ request: Etcdserverpb.RangeRequest
  ) async throws(RPCError) -> Etcdserverpb.RangeResponse {
    try await call { client, options throws(RPCError) in
      try await KVClient(client).range(request, options: options)
    }
  }

  mutating func put(_ request: Etcdserverpb.PutRequest) async throws(RPCError) {
    _ = try await call { client, options throws(RPCError) in
      try await KVClient(client).put(request, options: options)
    }
  }

  /// Whether trying again is useless, because the service has understood the request and refused
  /// it.
  static func isFinal(_ error: RPCError) -> Bool {
    switch error.code {
    case .permissionDenied, .invalidArgument, .unimplemented: true
    default: false
    }
  }

  /// Tries the addresses in turn, beginning with the one that answered last. Throws the error of
  /// the last one tried.
  private mutating func call<Response: Sendable>(
    _ body: @Sendable (RPCClient, CallOptions) async throws(RPCError) -> Response
  ) async throws(RPCError) -> Response {
    var failure = RPCError(.unavailable("no address is known"), mayHaveBeenProcessed: false)
    for _ in clients {
      let client = clients[index]
      do throws(RPCError) {
        try await login(client)
        var options = CallOptions(timeout: TimeAmount(plan.settings.requestTimeout))
        if !token.isEmpty { options.metadata = [(name: "token", value: token)] }
        return try await body(client, options)
      } catch {
        failure = error
        guard !Self.isFinal(error) else { throw error }
        // The reason may be that the token has expired, so the next attempt logs in again.
        needsLogin = plan.user != nil
        index = (index + 1) % clients.count
      }
    }
    throw failure
  }

  private mutating func login(_ client: RPCClient) async throws(RPCError) {
    guard needsLogin, let user = plan.user else { return }
    let request = Etcdserverpb.AuthenticateRequest(name: user.name, password: user.password)
    let options = CallOptions(timeout: TimeAmount(plan.settings.requestTimeout))
    do throws(RPCError) {
      token = try await AuthClient(client).authenticate(request, options: options).token
    } catch {
      // The service has authentication turned off, so no token is needed.
      guard error.code == .failedPrecondition else { throw error }
      token = ""
    }
    needsLogin = false
  }
}
