/// A store of keys and values: a `Client`, and a `Namespace` of it. The calls of `KV` that programs
/// need most, without the word `kv`.
///
/// Prefer the calls that take a ``TypedKey`` or a ``TypedPrefix``; <doc:GettingStarted> says when to use the others.
/// The errors and retry rules of ``KV`` apply to both. A typed `put` also throws `invalidArgument` if it cannot encode the value.
public protocol KeyValueStore: Sendable {
  /// All calls about keys and values.
  var kv: KV { get }
}

extension Client: KeyValueStore {}
extension Namespace: KeyValueStore {}

extension KeyValueStore {
  // MARK: Read

  /// See `KV.get(_:_:)`.
  public func get(
    _ key: some BytesConvertible,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> KeyValue? {
    try await kv.get(key, options)
  }

  /// See `KV.get(_:as:_:coder:)`.
  public func get<Value: Decodable>(
    _ key: some BytesConvertible,
    as type: Value.Type,
    _ options: RangeOptions = RangeOptions(),
    coder: some ValueCoder = PortableJSONCoder()
  ) async throws(ClientError) -> Value? {
    try await kv.get(key, as: type, options, coder: coder)
  }

  /// See `KV.get(prefix:_:)`.
  public func get(
    prefix: some BytesConvertible,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> [KeyValue] {
    try await kv.get(prefix: prefix, options)
  }

  /// See `KV.range(_:_:)`.
  public func range(
    _ range: KeyRange,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> RangeResult {
    try await kv.range(range, options)
  }

  /// See `KV.count(_:_:)`.
  public func count(
    _ range: KeyRange,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> Int64 {
    try await kv.count(range, options)
  }

  // MARK: Write

  /// See `KV.put(_:_:lease:returnsPrevious:)`.
  @discardableResult
  public func put(
    _ key: some BytesConvertible,
    _ value: some BytesConvertible,
    lease: LeaseID? = nil,
    returnsPrevious: Bool = false
  ) async throws(ClientError) -> PutResult {
    try await kv.put(key, value, lease: lease, returnsPrevious: returnsPrevious)
  }

  /// See `KV.put(_:_:ttl:returnsPrevious:)`.
  @discardableResult
  public func put(
    _ key: some BytesConvertible,
    _ value: some BytesConvertible,
    ttl: Duration,
    returnsPrevious: Bool = false
  ) async throws(ClientError) -> PutResult {
    try await kv.put(key, value, ttl: ttl, returnsPrevious: returnsPrevious)
  }

  /// See `KV.put(_:encoding:lease:coder:)`.
  @discardableResult
  public func put(
    _ key: some BytesConvertible,
    encoding value: some Encodable,
    lease: LeaseID? = nil,
    coder: some ValueCoder = PortableJSONCoder()
  ) async throws(ClientError) -> PutResult {
    try await kv.put(key, encoding: value, lease: lease, coder: coder)
  }

  /// See `KV.update(_:_:returnsPrevious:)`.
  @discardableResult
  public func update(
    _ key: some BytesConvertible,
    _ value: some BytesConvertible,
    returnsPrevious: Bool = false
  ) async throws(ClientError) -> PutResult {
    try await kv.update(key, value, returnsPrevious: returnsPrevious)
  }

  /// See `KV.delete(_:returnsPrevious:)`.
  @discardableResult
  public func delete(
    _ key: some BytesConvertible,
    returnsPrevious: Bool = false
  ) async throws(ClientError) -> DeleteResult {
    try await kv.delete(key, returnsPrevious: returnsPrevious)
  }

  /// See `KV.delete(_:returnsPrevious:)`.
  @discardableResult
  public func delete(
    _ range: KeyRange,
    returnsPrevious: Bool = false
  ) async throws(ClientError) -> DeleteResult {
    try await kv.delete(range, returnsPrevious: returnsPrevious)
  }

  /// See `KV.commit(_:)`.
  @discardableResult
  public func commit(_ transaction: Transaction) async throws(ClientError) -> TransactionResult {
    try await kv.commit(transaction)
  }
}
