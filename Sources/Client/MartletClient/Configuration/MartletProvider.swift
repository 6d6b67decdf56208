#if ConfigurationSupport
public import Configuration

/// Live configuration for swift-configuration from the keys with a prefix. Requires the trait `ConfigurationSupport`.
///
///     let config = ConfigReader(provider: try await MartletProvider(client, prefix: "app/"))
///     let timeout = config.int(forKey: "http.timeout", default: 30)  // app/http/timeout
///
/// Values are plain text, as for `EnvironmentVariablesProvider`. The context of a key is ignored. During an outage, the
/// provider keeps its last values, `status` says so, and only fetching fails.
public struct MartletProvider: ConfigProvider, CustomReflectable {
  let cache: TypedCache<[UInt8]>
  let format: ProviderFormat

  /// Returns when the keys have been read. `prefix` usually ends with a slash. `secretsSpecifier` gets the names below
  /// the prefix, such as `db/password`. By default all values are secret, so that access logs do not show them.
  public init(
    _ store: some KeyValueStore,
    prefix: String,
    secretsSpecifier: SecretsSpecifier<String, String> = .all,
    bytesDecoder: some ConfigBytesFromStringDecoder = .base64,
    arraySeparator: Character = ","
  ) async throws(ClientError) {
    cache = try await store.cache(TypedPrefix<[UInt8]>(prefix, coder: RawCoder()))
    format = ProviderFormat(
      prefix: prefix,
      secrets: secretsSpecifier,
      bytesDecoder: bytesDecoder,
      arraySeparator: arraySeparator
    )
  }

  public var providerName: String { ProviderFormat.providerName }

  /// Shows no values, because they may be secret.
  public var customMirror: Mirror {
    Mirror(self, children: ["prefix": format.prefix], displayStyle: .struct)
  }

  /// Whether the values are current, and since when they are not.
  public var status: CacheStatus { cache.status }

  /// See `TypedCache.run`. The provider also works without this call.
  public func run() async throws { try await cache.run() }

  /// Reads from memory. Throws `malformedResponse` if the value does not have that type.
  public func value(forKey key: AbsoluteConfigKey, type: ConfigType) throws -> LookupResult {
    let name = format.name(of: key)
    return try format.parse(cache[name], named: name, as: type)
  }

  /// A linearizable read. Later reads from memory are at least as new.
  public nonisolated(nonsending) func fetchValue(
    forKey key: AbsoluteConfigKey,
    type: ConfigType
  ) async throws -> LookupResult {
    try await cache.synchronize()
    return try value(forKey: key, type: type)
  }

  /// All values at one revision.
  public func snapshot() -> any ConfigSnapshot {
    ProviderSnapshot(content: cache.content, format: format)
  }

  /// Delivers the current value, and then each different one. A slow reader gets only the latest.
  public nonisolated(nonsending) func watchValue<Return: ~Copyable>(
    forKey key: AbsoluteConfigKey,
    type: ConfigType,
    updatesHandler:
      nonisolated(nonsending) (ConfigUpdatesAsyncSequence<Result<LookupResult, any Error>, Never>)
      async throws -> Return
  ) async throws -> Return {
    let name = format.name(of: key)
    let updates = ProviderUpdates(cache: cache) {
      $0.content[name]
    } element: { content in
      Result<LookupResult, any Error> { try format.parse(content[name], named: name, as: type) }
    }
    return try await updatesHandler(.init(updates))
  }

  /// Delivers the current snapshot, and then one after each change. None has only a part of a transaction.
  public nonisolated(nonsending) func watchSnapshot<Return: ~Copyable>(
    updatesHandler:
      nonisolated(nonsending) (ConfigUpdatesAsyncSequence<any ConfigSnapshot, Never>) async throws
      -> Return
  ) async throws -> Return {
    let updates = ProviderUpdates(cache: cache) {
      $0.changeCount
    } element: { content -> any ConfigSnapshot in
      ProviderSnapshot(content: content, format: format)
    }
    return try await updatesHandler(.init(updates))
  }
}

private struct ProviderSnapshot: ConfigSnapshot, CustomReflectable {
  let content: TypedSnapshot<[UInt8]>
  let format: ProviderFormat

  var providerName: String { ProviderFormat.providerName }
  var customMirror: Mirror {
    Mirror(self, children: ["revision": content.revision], displayStyle: .struct)
  }

  func value(forKey key: AbsoluteConfigKey, type: ConfigType) throws -> LookupResult {
    let name = format.name(of: key)
    return try format.parse(content[name], named: name, as: type)
  }
}

/// Keeps the stored bytes, because a value's type is known only when it is read.
private struct RawCoder: ValueCoder {
  func encode(_ value: some Encodable) throws -> [UInt8] {
    throw ClientError.invalid("the provider does not write")
  }

  func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws -> Value {
    guard let value = bytes as? Value else { throw ClientError.invalid("\(type) is not [UInt8]") }
    return value
  }
}
#endif
