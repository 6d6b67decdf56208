// Swift would print the keys and values of these types as arrays of numbers. The texts are for people, and may change.

extension RangeChange: CustomStringConvertible {
  public var description: String {
    switch self {
    case .put(let pair): "put \(Readable.text(pair.key)) = \(Readable.text(pair.value))"
    case .delete(let key): "delete \(Readable.text(key))"
    }
  }
}

extension TypedChange: CustomStringConvertible {
  public var description: String {
    switch self {
    case .put(let entry): "put \(entry)"
    case .delete(let name, _): "delete \(Readable.text(name))"
    case .invalid(let entry): "invalid: \(entry)"
    }
  }
}

extension TypedEntry: CustomStringConvertible {
  public var description: String {
    "\(Readable.text(name.isEmpty ? keyValue.keyText : name)) = \(value)"
  }
}

extension InvalidEntry: CustomStringConvertible {
  public var description: String { error.message }
}

extension TypedSnapshot: CustomStringConvertible {
  public var description: String {
    "TypedSnapshot(revision: \(revision), entries: \(entries), invalid: \(invalid))"
  }
}

extension RangeCache.Content: CustomStringConvertible {
  public var description: String { "Content(revision: \(revision), keyValues: \(keyValues))" }
}

extension KeyRange: CustomStringConvertible {
  public var description: String {
    if self == .all { return "all keys" }
    if self == .key(start) { return Readable.text(start) }
    if self == .prefix(start) { return "prefix \(Readable.text(start))" }
    return "from \(Readable.text(start))"
      + (self == .from(start) ? "" : " to \(Readable.text(end))")
  }
}

extension TypedKey: CustomStringConvertible {
  public var description: String { "TypedKey<\(Value.self)>(\(Readable.text(name)))" }
}

extension TypedPrefix: CustomStringConvertible {
  public var description: String { "TypedPrefix<\(Value.self)>(\(Readable.text(name)))" }
}

extension Namespace: CustomStringConvertible {
  public var description: String { "Namespace(\(Readable.text(kv.scope.prefix)))" }
}

extension HeldLock: CustomStringConvertible {
  public var description: String { "HeldLock(\(key))" }
}

extension HeldLeadership: CustomStringConvertible {
  public var description: String { "HeldLeadership(\(leadership))" }
}

extension HeldLease: CustomStringConvertible {
  public var description: String { "HeldLease(id: \(id), isLost: \(isLost))" }
}

extension KeyValue: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension RangeResult: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension PutResult: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension DeleteResult: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension Transaction: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension TransactionResult: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension OperationResult: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension Condition: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension Operation: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension WatchEvent: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension WatchBatch: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension RangeChangeBatch: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension HeldKey: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension Elections.Leadership: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension Leases.Status: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension Auth.Permission: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension ClusterLimits.Prefix: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension ClusterLoad.SlowRequest: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension ClusterCredentials.AuthorityStatus: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension Snapshot.Piece: CustomStringConvertible {
  public var description: String { Readable.fields(of: self) }
}

extension CacheStatus: CustomStringConvertible {
  public var description: String {
    guard case .stale(let since, let reason) = self else { return "current" }
    let seconds: Int64 = since.duration(to: .now).components.seconds
    return "stale for \(seconds) s" + (reason.map { ": \($0.message)" } ?? "")
  }
}
