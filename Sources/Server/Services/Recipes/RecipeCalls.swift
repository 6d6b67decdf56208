import MartletProto
import MartletRPC
import MartletRPCServer
import NIOCore

/// Errors of a recipe itself, rather than of a call that it makes. The texts are those that clients of etcd
/// know.
package enum RecipeError: Error, Hashable {
  /// The key of a contender is gone, usually because its lease has expired or was revoked.
  case sessionExpired
  case noLeader
  case notLeader
  case leaderKeyMissing
  /// A watch was cancelled for a reason that trying again would not remove.
  case watch(String)

  package var text: String {
    switch self {
    case .sessionExpired: "mutex: session is expired"
    case .noLeader: StatusKind.electionWithoutLeader.text
    case .notLeader: StatusKind.notElectionLeader.text
    case .leaderKeyMissing: "\"leader\" field must be provided"
    case .watch(let reason): reason
    }
  }
}

/// The calls that recipes make to the member's own services, in the name of the client whose call they
/// answer.
struct RecipeCalls: Sendable {
  private let server: RPCServer
  private let client: RPCClient
  private let options: CallOptions
  private let kv: KVClient
  private let leases: LeaseClient
  private let watches: WatchClient

  /// Must be called on the call's event loop.
  init(_ server: RPCServer, for call: ServerCall) {
    self.init(server, RPCClient(calling: server, as: call.caller), CallOptions())
  }

  private init(_ server: RPCServer, _ client: RPCClient, _ options: CallOptions) {
    self.server = server
    self.client = client
    self.options = options
    kv = KVClient(client)
    leases = LeaseClient(client)
    watches = WatchClient(client)
  }

  /// A copy for the removal of a contender's key. Each call takes no longer than `timeout`.
  func cleaningUp(within timeout: TimeAmount) -> RecipeCalls {
    RecipeCalls(
      server,
      client,
      CallOptions(timeout: timeout, metadata: [("martlet-cleanup", "true")])
    )
  }

  static func isCleanup(_ call: ServerCall) -> Bool {
    call.header(named: "martlet-cleanup") != nil
  }

  /// A copy that calls as root, to remove what the client's call has created.
  var asRoot: RecipeCalls {
    RecipeCalls(server, RPCClient(calling: server, as: CallerIdentity(commonName: "root")), options)
  }

  func range(_ request: Etcdserverpb.RangeRequest) async throws -> Etcdserverpb.RangeResponse {
    try await kv.range(request, options: options)
  }

  func delete(key: [UInt8]) async throws -> Etcdserverpb.DeleteRangeResponse {
    try await kv.deleteRange(Etcdserverpb.DeleteRangeRequest(key: key), options: options)
  }

  func transact(_ request: Etcdserverpb.TxnRequest) async throws -> Etcdserverpb.TxnResponse {
    try await kv.txn(request, options: options)
  }

  /// Grants a lease and returns its ID, which the server chooses.
  func grantLease(seconds: Int64) async throws -> Int64 {
    let response = try await leases.leaseGrant(
      Etcdserverpb.LeaseGrantRequest(ttl: seconds),
      options: options
    )
    return response.id
  }

  func revokeLease(_ id: Int64) async throws {
    _ = try await leases.leaseRevoke(Etcdserverpb.LeaseRevokeRequest(id: id), options: options)
  }

  /// Renews a lease for its full time. Throws `sessionExpired` when it is gone.
  func renewLease(_ id: Int64) async throws {
    let call = try await leases.leaseKeepAlive(options: options)
    defer { call.cancel() }
    await call.send(Etcdserverpb.LeaseKeepAliveRequest(id: id))
    var responses = call.responses.makeAsyncIterator()
    guard let response = try await responses.next(), response.ttl > 0 else {
      throw RecipeError.sessionExpired
    }
  }

  /// Calls `body` with each event of the watched keys until it returns false. Also returns when the start
  /// revision was compacted: then the caller must read the keys again.
  func watch(
    _ request: Etcdserverpb.WatchCreateRequest,
    _ body: (Mvccpb.Event, Etcdserverpb.ResponseHeader) async throws -> Bool
  ) async throws {
    let call = try await watches.watch(options: options)
    defer { call.cancel() }
    var create = Etcdserverpb.WatchRequest()
    create.requestUnion = .createRequest(request)
    await call.send(create)
    for try await response in call.responses {
      for event in response.events {
        guard try await body(event, response.header ?? Etcdserverpb.ResponseHeader()) else {
          return
        }
      }
      guard response.canceled else { continue }
      if response.compactRevision > 0 { return }
      throw RecipeError.watch(response.cancelReason)
    }
    throw RPCError(.unavailable("the watch has ended"), mayHaveBeenProcessed: false)
  }
}

extension RecipeError: CustomStringConvertible {
  package var description: String { text }
}
