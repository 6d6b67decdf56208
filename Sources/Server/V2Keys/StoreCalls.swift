import MartletBase
import MartletProto
import MartletRPC

/// Calls of the member's own KV, Lease and Watch services. Thread-safe.
final class StoreCalls: Sendable {
  let layout: KeyLayout
  /// How many operations a transaction may have.
  let operationsMax: Int
  let host: any V2Host
  let lists: ListBudget
  let fileReads: ReadQueue
  let listReads: ReadQueue
  let historyReads: ReadQueue
  let parentWrites: ReadQueue
  let expirations = ExpirationSchedule()
  /// Calls the member's services as root, because `V2Authorizer` has checked the user's permissions.
  let client: RPCClient

  init(host: any V2Host, _ client: RPCClient, layout: KeyLayout, operationsMax: Int) {
    self.host = host
    lists = ListBudget(bytesMax: host.memory.v2ListingBytesMax)
    fileReads = ReadQueue(runningMax: host.memory.v2ReadCountMax)
    listReads = ReadQueue(runningMax: host.memory.v2ReadCountMax)
    historyReads = ReadQueue(runningMax: host.memory.v2ReadCountMax)
    parentWrites = ReadQueue(runningMax: host.memory.v2ReadCountMax)
    self.client = client
    self.layout = layout
    self.operationsMax = operationsMax
  }

  /// Whether this is the user's password.
  func isRight(password: String, of name: String) async -> Bool {
    let request = Etcdserverpb.AuthenticateRequest(name: name, password: password)
    return (try? await AuthClient(client).authenticate(request)) != nil
  }

  func range(
    _ request: Etcdserverpb.RangeRequest
  ) async throws(KeysError) -> Etcdserverpb.RangeResponse {
    if let answer = host.read(request) { return answer }
    return try await Self.rethrowing { () async throws(RPCError) in
      try await KVClient(client).range(request)
    }
  }

  func transact(
    _ request: Etcdserverpb.TxnRequest
  ) async throws(KeysError) -> Etcdserverpb.TxnResponse {
    if request.isReadOnly, let answer = host.read(request) { return answer }
    return try await Self.rethrowing { () async throws(RPCError) in
      try await KVClient(client).txn(request)
    }
  }

  /// Runs a transaction that writes, on the event loop of a client's request. `done` is called there.
  func transact(
    _ request: Etcdserverpb.TxnRequest,
    _ done: @escaping (Result<Etcdserverpb.TxnResponse, KeysError>) -> Void
  ) {
    client.unary("/etcdserverpb.KV/Txn", request) { done($0.mapError { KeysError($0) }) }
  }

  /// Grants a lease. The member raises a TTL that is below its minimum.
  func grantLease(seconds: Int64) async throws(KeysError) -> (id: Int64, ttl: Int64) {
    let answer = try await Self.rethrowing { () async throws(RPCError) in
      try await LeaseClient(client).leaseGrant(Etcdserverpb.LeaseGrantRequest(ttl: seconds))
    }
    return (answer.id, answer.ttl)
  }

  /// Revokes a lease, which deletes its keys. If this fails, the lease expires by itself.
  func revokeLease(_ id: Int64) async {
    _ = try? await LeaseClient(client).leaseRevoke(Etcdserverpb.LeaseRevokeRequest(id: id))
  }

  /// Like `revokeLease`, for many at once. Stops if the task is cancelled.
  func revokeLeases(_ ids: [Int64]) async {
    _ = try? await Concurrency.map(ids) { [self] id in
      try Task.checkCancellation()
      await revokeLease(id)
    }
  }

  /// Watches all nodes from a revision on, or from now on if it is 0. The responses need a
  /// `RevisionAssembler`.
  func watch(
    from revision: Int64
  ) async throws(RPCError) -> StreamingCall<Etcdserverpb.WatchRequest, Etcdserverpb.WatchResponse> {
    let call = try await WatchClient(client).watch()
    let span = layout.everything
    call.post(
      Etcdserverpb.WatchRequest(
        requestUnion: .createRequest(
          Etcdserverpb.WatchCreateRequest(
            key: span.key,
            rangeEnd: span.end,
            startRevision: revision,
            prevKV: true,
            fragment: true
          )
        )
      )
    )
    return call
  }

  private static func rethrowing<Answer>(
    _ body: () async throws(RPCError) -> Answer
  ) async throws(KeysError) -> Answer {
    do throws(RPCError) {
      return try await body()
    } catch {
      throw KeysError(error)
    }
  }
}
