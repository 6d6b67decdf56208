extension Condition {
  /// Holds if the key is present, even if its value cannot be decoded.
  public static func exists<Value>(_ key: TypedKey<Value>) -> Condition { exists(key.name) }

  /// Holds if the key was never created, or has been deleted.
  public static func isMissing<Value>(_ key: TypedKey<Value>) -> Condition { isMissing(key.name) }

  /// The key has not been written or deleted since `entry` was read.
  public static func isUnchanged<Value>(_ entry: TypedEntry<Value>) -> Condition {
    modRevision(of: entry.keyValue.key, .equal, entry.keyValue.modRevision)
  }

  /// The key has the bytes to which `value` encodes. Another program may encode an equal value differently. Throws
  /// `invalidArgument` if it cannot be encoded.
  public static func value<Value>(
    of key: TypedKey<Value>,
    equals value: Value
  ) throws(ClientError) -> Condition {
    Self.value(of: key.name, .equal, try key.encode(value))
  }
}

extension Operation {
  /// Reads a key for ``TransactionResult/value(of:)``.
  public static func get<Value>(_ key: TypedKey<Value>) -> Operation { get(key.name) }

  /// Throws `invalidArgument` if the value cannot be encoded.
  public static func put<Value>(
    _ key: TypedKey<Value>,
    _ value: Value,
    lease: LeaseID? = nil
  ) throws(ClientError) -> Operation {
    put(key.name, try key.encode(value), lease: lease)
  }

  /// As `KV.delete`.
  public static func delete<Value>(_ key: TypedKey<Value>) -> Operation { delete(key.name) }
}

extension TransactionResult {
  /// The first value that a read of the transaction has found for a key; nil if none has. Throws `malformedResponse` if
  /// it cannot be decoded.
  public func value<Value>(of key: TypedKey<Value>) throws(ClientError) -> Value? {
    let name = key.name.bytes
    for result in results {
      if case .range(let range) = result,
        let pair = range.keyValues.first(where: { $0.key == name })
      {
        return try key.decode(pair)
      }
      if case .transaction(let inner) = result, let value = try inner.value(of: key) {
        return value
      }
    }
    return nil
  }
}

extension StoreTransaction {
  /// The value of a key; nil when there is none. Throws `malformedResponse` if it cannot be decoded.
  public func get<Value>(_ key: TypedKey<Value>) async throws(ClientError) -> Value? {
    guard let bytes = try await get(key.name) else { return nil }
    return try key.decode(KeyValue(key: key.name, value: bytes))
  }

  /// The decoded values of a prefix, with the conflicts of ``get(prefix:)``. Values that cannot be decoded are in `invalid`.
  public func list<Value>(
    _ prefix: TypedPrefix<Value>
  ) async throws(ClientError) -> TypedSnapshot<Value> {
    var snapshot = TypedSnapshot(prefix)
    for pair in try await get(prefix: prefix.name) {
      snapshot.apply(prefix.change(pair.key, to: pair, at: pair.modRevision), to: pair.key)
    }
    snapshot.revision = revision
    return snapshot
  }

  /// The entries of ``list(_:)``. Throws `malformedResponse` if a value cannot be decoded.
  public func entries<Value>(
    _ prefix: TypedPrefix<Value>
  ) async throws(ClientError) -> [TypedEntry<Value>] {
    let snapshot: TypedSnapshot<Value> = try await list(prefix)
    if let invalid = snapshot.invalid.first { throw invalid.error }
    return snapshot.entries
  }

  /// Sets a key when the transaction commits. Throws `invalidArgument` if the value cannot be encoded, or if the transaction
  /// has read a record with fields that `Value` lacks. To drop such fields, delete the key first.
  public func put<Value>(
    _ key: TypedKey<Value>,
    _ value: Value,
    lease: LeaseID? = nil
  ) throws(ClientError) {
    try checkFields(of: key)
    put(key.name, try key.encode(value), lease: lease)
  }

  /// Like the typed `put`, for a key that exists and keeps its lease.
  public func update<Value>(_ key: TypedKey<Value>, _ value: Value) throws(ClientError) {
    try checkFields(of: key)
    update(key.name, try key.encode(value))
  }

  private func checkFields<Value>(of key: TypedKey<Value>) throws(ClientError) {
    guard let stored = original(of: key.name.bytes),
      let value = try? key.decode(KeyValue(key: key.name, value: stored)),
      let kept = try? key.encode(value), kept != stored,
      let lost = JSONShape(kept).flatMap({ JSONShape(stored)?.field(missingFrom: $0) })
    else { return }
    throw .invalid(
      "the write would drop the field \(lost) of \(key.name); declare it in \(Value.self), or `delete` the key first"
    )
  }

  /// Deletes a key when the transaction commits.
  public func delete<Value>(_ key: TypedKey<Value>) { delete(key.name) }
}
