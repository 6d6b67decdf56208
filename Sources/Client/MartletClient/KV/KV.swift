import MartletProto
import MartletRPC

/// Keys and values.
///
/// Besides the common errors of ``ClientError``, calls throw `emptyKey` and `requestTooLarge`. Reads at a revision throw
/// `compacted` or `futureRevision`. Puts throw `noSpace`, and `leaseNotFound` for an unknown lease.
///
/// Reads are safe to repeat. Puts and deletions return the store's revision and, with `returnsPrevious`, the previous pairs.
/// They are idempotent, except that each put creates a revision and a watch event. To write at most once, use a transaction
/// with a condition.
public struct KV: Sendable {
  var scope: CallScope

  /// A copy with another deadline for each call; see `ClientConfiguration.deadline`.
  public func withDeadline(_ deadline: Duration?) -> KV {
    var copy = self
    copy.scope.deadline = deadline
    return copy
  }

  /// The key; nil when there is none.
  public func get(
    _ key: some BytesConvertible,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> KeyValue? {
    try await range(.key(key), options).keyValues.first
  }

  /// All keys that begin with `prefix`, in one response.
  public func get(
    prefix: some BytesConvertible,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> [KeyValue] {
    try await range(.prefix(prefix), options).keyValues
  }

  /// The keys of a range, all in one response; `pages` and `stream` are for large ones.
  public func range(
    _ range: KeyRange,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> RangeResult {
    RangeResult(try await send(options.request(range, scope)), scope)
  }

  /// How many keys a range has.
  public func count(
    _ range: KeyRange,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> Int64 {
    try await send(options.request(range, scope, countOnly: true)).count
  }

  /// The cluster's revision, by a linearizable read that needs only the permission for `range`.
  func currentRevision(readingIn range: KeyRange) async throws(ClientError) -> Int64 {
    try await self.range(.key(range.start), RangeOptions(keysOnly: true)).header.revision
  }

  func send(
    _ request: Etcdserverpb.RangeRequest
  ) async throws(ClientError) -> Etcdserverpb.RangeResponse {
    try await scope.call("KV/Range", .read) { attempt async throws(RPCError) in
      try await KVClient(attempt.client).range(request, options: attempt.options)
    }
  }

  /// Sets a key, and attaches it to `lease`, or to no lease if that is nil. Throws `leaseNotFound`
  /// when there is no such lease.
  @discardableResult
  public func put(
    _ key: some BytesConvertible,
    _ value: some BytesConvertible,
    lease: LeaseID? = nil,
    returnsPrevious: Bool = false
  ) async throws(ClientError) -> PutResult {
    try await put(
      Operation.Put(
        key: key.bytes,
        value: value.bytes,
        lease: .some(lease),
        returnsPrevious: returnsPrevious
      )
    )
  }

  /// Sets the value of a key that exists, and keeps its lease; throws `keyNotFound`.
  @discardableResult
  public func update(
    _ key: some BytesConvertible,
    _ value: some BytesConvertible,
    returnsPrevious: Bool = false
  ) async throws(ClientError) -> PutResult {
    try await put(
      Operation.Put(
        key: key.bytes,
        value: value.bytes,
        lease: nil,
        returnsPrevious: returnsPrevious
      )
    )
  }

  /// Attaches an existing key to another lease, or to none if that is nil, and keeps its value;
  /// throws `keyNotFound`.
  @discardableResult
  public func bind(
    _ key: some BytesConvertible,
    to lease: LeaseID?
  ) async throws(ClientError) -> PutResult {
    try await put(
      Operation.Put(key: key.bytes, value: nil, lease: .some(lease), returnsPrevious: false)
    )
  }

  private func put(_ put: Operation.Put) async throws(ClientError) -> PutResult {
    let request = put.request(scope)
    let response = try await scope.call("KV/Put", .write) { attempt async throws(RPCError) in
      try await KVClient(attempt.client).put(request, options: attempt.options)
    }
    return PutResult(response, scope)
  }

  /// Deletes a key. The result counts the deleted keys; a missing key is not an error.
  @discardableResult
  public func delete(
    _ key: some BytesConvertible,
    returnsPrevious: Bool = false
  ) async throws(ClientError) -> DeleteResult {
    try await delete(.key(key), returnsPrevious: returnsPrevious)
  }

  /// Deletes all keys of a range.
  @discardableResult
  public func delete(
    _ range: KeyRange,
    returnsPrevious: Bool = false
  ) async throws(ClientError) -> DeleteResult {
    let request = Operation.deletion(range, returnsPrevious, scope)
    let response = try await scope.call("KV/DeleteRange", .write) {
      attempt async throws(RPCError) in
      try await KVClient(attempt.client).deleteRange(request, options: attempt.options)
    }
    return DeleteResult(response, scope)
  }

  /// Executes a transaction atomically, and returns whether its conditions held, with the result of each operation. Throws
  /// `tooManyOperations`, `duplicateKey` and the errors of its operations. Safe to repeat if it only reads, or if it writes
  /// only in `then` and that makes one of its conditions false.
  @discardableResult
  public func commit(
    _ transaction: Transaction
  ) async throws(ClientError) -> TransactionResult {
    try await commit(transaction, transaction.isReadOnly ? .read : .write)
  }

  func commit(
    _ transaction: Transaction,
    _ effect: RequestEffect
  ) async throws(ClientError) -> TransactionResult {
    let request = transaction.wire(scope)
    let response = try await scope.call("KV/Txn", effect) { attempt async throws(RPCError) in
      try await KVClient(attempt.client).txn(request, options: attempt.options)
    }
    return TransactionResult(response, scope)
  }

  /// Discards the history before `revision`: reads and watches there throw `compacted` from now on.
  /// Throws `compacted` when the revision is already compacted, and `futureRevision`.
  ///
  /// `waitsUntilDone`: Returns only when the responding member has reclaimed the space. The result is the response's header.
  /// Safe to repeat: a duplicate throws `compacted`.
  @discardableResult
  public func compact(
    to revision: Int64,
    waitsUntilDone: Bool = false
  ) async throws(ClientError) -> ResponseHeader {
    let request = Etcdserverpb.CompactionRequest(revision: revision, physical: waitsUntilDone)
    let response = try await scope.call("KV/Compact", .write) { attempt async throws(RPCError) in
      try await KVClient(attempt.client).compact(request, options: attempt.options)
    }
    return ResponseHeader(response.header)
  }
}
