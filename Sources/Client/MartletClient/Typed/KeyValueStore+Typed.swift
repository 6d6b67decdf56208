extension KeyValueStore {
  /// The value of a key; nil when there is none. Throws `malformedResponse` if it cannot be decoded.
  public func get<Value>(
    _ key: TypedKey<Value>,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> Value? {
    try await entry(key, options)?.value
  }

  /// The value of a key with its revisions; nil when there is none. Throws `malformedResponse` if it cannot be decoded.
  public func entry<Value>(
    _ key: TypedKey<Value>,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> TypedEntry<Value>? {
    guard let keyValue = try await kv.get(key.name, options) else { return nil }
    return TypedEntry(name: "", value: try key.decode(keyValue), keyValue: keyValue)
  }

  /// All values of a prefix at one revision, in the order of their keys. Throws `malformedResponse` for the first that
  /// cannot be decoded, and the errors of ``list(_:_:)``.
  public func entries<Value>(
    _ prefix: TypedPrefix<Value>,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> [TypedEntry<Value>] {
    let snapshot: TypedSnapshot<Value> = try await list(prefix, options)
    if let invalid = snapshot.invalid.first { throw invalid.error }
    return snapshot.entries
  }

  /// All values of a prefix at one revision, read in pages. Those that cannot be decoded are in ``TypedSnapshot/invalid``.
  /// Throws `invalidArgument` for a sort order, and `compacted` if the revision is compacted between two pages.
  public func list<Value>(
    _ prefix: TypedPrefix<Value>,
    _ options: RangeOptions = RangeOptions()
  ) async throws(ClientError) -> TypedSnapshot<Value> {
    var snapshot = TypedSnapshot(prefix)
    snapshot.revision = options.revision ?? 0
    for try await page in kv.pages(prefix.range, options) {
      if snapshot.revision <= 0 { snapshot.revision = page.header.revision }
      for pair in page.keyValues {
        snapshot.apply(prefix.change(pair.key, to: pair, at: pair.modRevision), to: pair.key)
      }
    }
    return snapshot
  }

  /// Sets a key, and attaches it to `lease`, or to no lease if that is nil.
  @discardableResult
  public func put<Value>(
    _ key: TypedKey<Value>,
    _ value: Value,
    lease: LeaseID? = nil
  ) async throws(ClientError) -> PutResult {
    try await kv.put(key.name, key.encode(value), lease: lease)
  }

  /// Sets a key that expires after `ttl` unless it is set again.
  @discardableResult
  public func put<Value>(
    _ key: TypedKey<Value>,
    _ value: Value,
    ttl: Duration
  ) async throws(ClientError) -> PutResult {
    try await kv.put(key.name, key.encode(value), ttl: ttl)
  }

  /// Deletes a key, if it exists.
  @discardableResult
  public func delete<Value>(_ key: TypedKey<Value>) async throws(ClientError) -> DeleteResult {
    try await kv.delete(key.name)
  }

  /// Watches a prefix. Returns when the member has created the watch. See ``Watch`` for errors.
  public func watch<Value>(
    _ prefix: TypedPrefix<Value>,
    _ options: WatchOptions = WatchOptions()
  ) async throws(ClientError) -> TypedWatch<Value> {
    TypedWatch(untyped: try await kv.scope.watch(prefix.range, options), prefix: prefix)
  }

  /// Watches one key. Returns when the member has created the watch. See ``Watch`` for errors.
  public func watch<Value>(
    _ key: TypedKey<Value>,
    _ options: WatchOptions = WatchOptions()
  ) async throws(ClientError) -> TypedWatch<Value> {
    TypedWatch(untyped: try await kv.scope.watch(.key(key.name), options), prefix: key.asPrefix)
  }
}

/// A ``Watch`` with decoded values. A value that cannot be decoded is reported, and does not end it.
public struct TypedWatch<Value: Codable & Sendable>: AsyncSequence, Sendable {
  public typealias Element = TypedChange<Value>
  public typealias Failure = ClientError

  /// The underlying watch, with its `revision` and `cancel()`.
  public let untyped: Watch
  let prefix: TypedPrefix<Value>

  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(watch: self) }

  public struct AsyncIterator: AsyncIteratorProtocol {
    let watch: TypedWatch

    public mutating func next() async throws -> Element? {
      try await next(isolation: nil)
    }

    public mutating func next(
      isolation actor: isolated (any Actor)?
    ) async throws(ClientError) -> Element? {
      let event = try await watch.untyped.reader.nextEvent()
      return watch.prefix.change(
        event.key,
        to: event.kind == .put ? event.keyValue : nil,
        at: event.revision
      )
    }
  }
}
