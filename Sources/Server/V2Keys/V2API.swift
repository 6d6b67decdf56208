import MartletBase
package import MartletRPC
package import MartletRPCServer
import Synchronization

/// Serves the v2 API on a member's client addresses, from the member's v3 store. Thread-safe.
package final class V2API: Sendable {
  /// The prefix of all paths of the API.
  package static let pathPrefix = "/v2/"

  private let host: any V2Host
  private let authorizer: V2Authorizer
  private let keys: KeysEndpoint
  private let members: MembersEndpoint
  private let stats: StatsEndpoint
  private let auth: AuthEndpoint
  /// Writes the nodes of etcd's v2 store. It must be finished before `run` is called.
  package let storeImport: StoreImport
  /// Requests for keys wait until `run` sets this.
  private let isReady = Atomic<Bool>(false)

  /// How long a request waits for `isReady`.
  private static let readyTimeout = Duration.seconds(10)
  /// How long requests are held back at the start while nodes that have expired in the meantime are removed.
  private static let firstExpiryTimeout = Duration.seconds(1)

  /// `client` calls the same member as `host`, as root. `operationsMax` is how many operations it
  /// allows in a transaction.
  package init(host: any V2Host, client: RPCClient, layout: KeyLayout, operationsMax: Int) {
    let calls = StoreCalls(host: host, client, layout: layout, operationsMax: operationsMax)
    let authorizer = V2Authorizer(host: host, calls: calls)
    self.host = host
    self.authorizer = authorizer
    keys = KeysEndpoint(host: host, calls: calls, authorizer: authorizer)
    members = MembersEndpoint(host: host, calls: calls, authorizer: authorizer)
    stats = StatsEndpoint(host: host, keys: keys)
    auth = AuthEndpoint(host: host, calls: calls, authorizer: authorizer)
    storeImport = StoreImport(calls)
  }

  /// Starts to serve keys, and removes nodes at their expiration times until the task is cancelled.
  package func run() async {
    let timeout = Task {
      try? await Task.sleep(for: Self.firstExpiryTimeout)
      isReady.store(true, ordering: .releasing)
    }
    var expiry = NodeExpiry(keys.calls)
    await expiry.run { timeout.cancel() }
  }

  private func waitUntilReady() async -> Bool {
    let deadline = ContinuousClock.now + Self.readyTimeout
    while !isReady.load(ordering: .acquiring) {
      guard .now < deadline, !host.isStopping, !Task.isCancelled else { return false }
      try? await Task.sleep(for: .milliseconds(5))
    }
    return true
  }

  /// Whether a request appears to be for a single node that is not a directory. Listings take
  /// longer.
  package static func canRunInline(_ request: HTTPRequest) -> Bool {
    guard request.path.hasPrefix(KeysEndpoint.prefix), request.query.isEmpty else { return false }
    return request.method == "GET"
      || (request.method == "PUT" && request.body.count <= inlineBodyBytesMax)
  }

  private static let inlineBodyBytesMax = 16 << 10

  /// Whether a request waits for changes of nodes.
  package static func isWatch(_ request: HTTPRequest) -> Bool {
    guard request.method == "GET", request.path.hasPrefix(KeysEndpoint.prefix) else { return false }
    let form = FormValues(query: request.query)
    return (try? KeysRequest(.get, path: .root, form: form))?.isWatch == true
  }

  package var counters: V2Counters { keys.counters }

  /// Serves most inline requests on the calling event loop. Sends nil when `respond` must be called
  /// instead.
  package func respondAtOnce(
    to request: HTTPRequest,
    _ send: @escaping (HTTPResponse?) -> Void
  ) {
    guard request.query.isEmpty, request.path.hasPrefix(KeysEndpoint.prefix),
      isReady.load(ordering: .acquiring),
      !request.path.utf8.contains(UInt8(ascii: "%")),
      let path = NodePath(clean: request.path.utf8.dropFirst(KeysEndpoint.prefix.utf8.count))
    else { return send(nil) }
    keys.respondAtOnce(to: request, path) { [exchange = request.exchange] response in
      guard let response else { return send(nil) }
      exchange?.request.describe(response)
      exchange?.end()
      send(self.addingClusterID(response))
    }
  }

  package func respond(to request: HTTPRequest) async -> HTTPResponse {
    guard PercentCoding.invalidEscape(in: request.path.utf8) == nil else {
      return HTTPResponse(status: 400, text: "400 Bad Request")
    }
    let path: [UInt8] = PercentCoding.decode(request.path.utf8)
    if let clean = HTTPPath.cleaned(path) {
      return HTTPPath.redirect(request, to: clean, plainMarks: "$+!*'(),/:@&=")
    }
    var request = request
    if request.exchange == nil { request.exchange = keys.calls.client.makeExchange() }
    request.exchange?.begin(V2Methods.method(request.method, path: path), api: .v2, request)
    let response = await route(request, path: path)
    request.exchange?.request.describe(response)
    request.exchange?.end()
    return response
  }

  /// The interceptors admit a request once `V2Authorizer` knows its user, or here if it needs none.
  private func route(_ request: HTTPRequest, path: [UInt8]) async -> HTTPResponse {
    if request.exchange?.request.kind == .read, !Self.isBelow(KeysEndpoint.prefix, path) {
      if Self.describesCluster(path), !host.isUnderRepair, await !authorizer.maySeeCluster(request)
      {
        return addingClusterID(APIError.unauthorized.response)
      }
      do throws(RPCStatus) {
        try await request.exchange?.admit()
      } catch {
        return APIError(rejection: error).response
      }
    }
    guard !host.isUnderRepair else {
      return addingClusterID(
        KeysError(.raftInternal, "martlet: the member is being repaired").response
      )
    }
    if path.starts(with: StatsEndpoint.prefix.utf8) {
      return stats.respond(to: request, path: path)
    }
    if path == Array(MembersEndpoint.machines.utf8) {
      return members.respondWithMachines(to: request)
    }
    let response: HTTPResponse
    if Self.isBelow(KeysEndpoint.prefix, path) {
      guard await waitUntilReady() else {
        let cause = "martlet: the import of etcd's v2 store is not finished; see the member's log"
        return addingClusterID(KeysError(.raftInternal, cause).response)
      }
      response = await keys.respond(to: request, path: path)
    } else if Self.isBelow(MembersEndpoint.prefix, path) {
      response = await members.respond(to: request, path: path)
    } else if Self.isBelow(AuthEndpoint.prefix, path) {
      response = await auth.respond(to: request, path: path)
    } else {
      return .notFound
    }
    return addingClusterID(response)
  }

  private static func describesCluster(_ path: [UInt8]) -> Bool {
    path.starts(with: StatsEndpoint.prefix.utf8) || isBelow(MembersEndpoint.prefix, path)
      || isBelow(MembersEndpoint.machines, path)
  }

  private func addingClusterID(_ response: HTTPResponse) -> HTTPResponse {
    var response = response
    response.headers.append(("x-etcd-cluster-id", String(host.clusterID, radix: 16)))
    return response
  }

  static func isBelow(_ prefix: String, _ path: [UInt8]) -> Bool {
    path.starts(with: prefix.utf8)
      && (path.count == prefix.utf8.count || path[prefix.utf8.count] == UInt8(ascii: "/"))
  }
}
