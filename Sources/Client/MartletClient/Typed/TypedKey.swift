/// A key with the type and the coder of its value.
///
///     let limit = TypedKey<Int>("config/limit")
///     try await client.put(limit, 10)
///     let value: Int? = try await client.get(limit)
public struct TypedKey<Value: Codable & Sendable>: Sendable {
  /// The whole key, for the calls that take any key.
  public let name: String
  public let coder: any ValueCoder

  public init(_ name: String, coder: any ValueCoder = .json) {
    self.name = name
    self.coder = coder
  }

  /// The value as it is stored. Throws `invalidArgument` if it cannot be encoded.
  public func encode(_ value: Value) throws(ClientError) -> [UInt8] {
    try coder.bytes(of: value)
  }

  /// The value of a pair, such as one that a transaction has read. Throws `malformedResponse` if it cannot be decoded.
  public func decode(_ keyValue: KeyValue) throws(ClientError) -> Value {
    try keyValue.decoded(as: Value.self, coder: coder)
  }

  /// The prefix below which this key has the empty name.
  var asPrefix: TypedPrefix<Value> { TypedPrefix(name, coder: coder) }
}

/// The keys with a prefix, with the type and the coder of their values.
///
///     let jobs = TypedPrefix<Job>("jobs/")
///     try await client.put(jobs["42"], job)
///     let all = try await client.entries(jobs)
public struct TypedPrefix<Value: Codable & Sendable>: Sendable {
  /// The prefix, usually with a slash at its end.
  public let name: String
  public let coder: any ValueCoder

  public init(_ name: String, coder: any ValueCoder = .json) {
    self.name = name
    self.coder = coder
  }

  /// The key that consists of the prefix and `name`.
  public subscript(name: String) -> TypedKey<Value> { TypedKey(self.name + name, coder: coder) }

  /// All its keys, for the calls that take a range.
  public var range: KeyRange { .prefix(name) }

  /// Decodes the new state of a key; `keyValue` is nil for a deletion.
  func change(_ key: [UInt8], to keyValue: KeyValue?, at revision: Int64) -> TypedChange<Value> {
    let suffix = key.dropFirst(name.utf8.count)
    let name = String(decoding: suffix, as: UTF8.self)
    guard let keyValue else { return .delete(name: name, revision: revision) }
    do throws(ClientError) {
      // Its name would lead to another key.
      guard name.utf8.elementsEqual(suffix) else {
        throw ClientError.malformed("the key \(key.text) is not UTF-8").with(.notDone)
      }
      let value = try keyValue.decoded(as: Value.self, coder: coder)
      return .put(TypedEntry(name: name, value: value, keyValue: keyValue))
    } catch {
      return .invalid(InvalidEntry(name: name, keyValue: keyValue, error: error))
    }
  }
}
