/// The part of the store whose keys begin with a prefix, as a store of its own: the prefix is put
/// before every key, range and name, and stripped from responses.
///
///     let app = client.namespace("app/")
///     try await app.put("a", "1")   // the key "app/a"
public struct Namespace: Sendable {
  let scope: CallScope

  public var prefix: [UInt8] {
    Array(scope.prefix.dropFirst(scope.caller.configuration.prefix.count))
  }

  /// As `Client.kv`.
  public var kv: KV { KV(scope: scope) }
  /// As `Client.leases`. Leases have no namespace, but the keys in their status are relative to it.
  public var leases: Leases { Leases(scope: scope) }
  /// As `Client.locks`.
  public var locks: Locks { Locks(scope: scope) }
  /// As `Client.elections`.
  public var elections: Elections { Elections(scope: scope) }

  /// A namespace within this one.
  public func namespace(_ prefix: some BytesConvertible) -> Namespace {
    var inner = scope
    inner.prefix += prefix.bytes
    return Namespace(scope: inner)
  }

  /// As `Client.watch`.
  public func watch(
    _ range: KeyRange,
    _ options: WatchOptions = WatchOptions()
  ) async throws(ClientError) -> Watch {
    try await scope.watch(range, options)
  }

  /// As `Client.watch`.
  public func watch(
    _ key: some BytesConvertible,
    _ options: WatchOptions = WatchOptions()
  ) async throws(ClientError) -> Watch {
    try await scope.watch(.key(key), options)
  }

  /// As `Client.follow`.
  public func follow(_ range: KeyRange) -> RangeChanges {
    RangeChanges(scope: scope, range: range)
  }

  /// As `Client.cache`.
  public func cache(_ range: KeyRange) async throws(ClientError) -> RangeCache {
    try await RangeCache(scope, range)
  }
}

extension Client {
  /// The keys that begin with `prefix`, as a store of its own.
  public func namespace(_ prefix: some BytesConvertible) -> Namespace {
    var inner = scope
    inner.prefix += prefix.bytes
    return Namespace(scope: inner)
  }
}
