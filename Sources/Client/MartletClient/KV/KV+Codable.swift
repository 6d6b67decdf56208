/// Turns values into bytes and back, for the calls that take and give `Codable` values.
///
/// The default is ``PortableJSONCoder``.
public protocol ValueCoder: Sendable {
  func encode(_ value: some Encodable) throws -> [UInt8]
  func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws -> Value
}

extension ValueCoder {
  /// Throws `invalidArgument` for a value that cannot be encoded.
  func bytes(of value: some Encodable) throws(ClientError) -> [UInt8] {
    do {
      return try encode(value)
    } catch {
      throw .invalid("the value cannot be encoded: \(error)")
    }
  }
}

extension KV {
  /// Sets a key to an encoded value; see `put(_:_:lease:returnsPrevious:)`. Throws `invalidArgument`
  /// for a value that cannot be encoded.
  @discardableResult
  public func put(
    _ key: some BytesConvertible,
    encoding value: some Encodable,
    lease: LeaseID? = nil,
    coder: some ValueCoder = PortableJSONCoder()
  ) async throws(ClientError) -> PutResult {
    try await put(key, coder.bytes(of: value), lease: lease)
  }

  /// The decoded value of a key; nil when there is no such key. Throws `malformedResponse` for a
  /// value that cannot be decoded.
  public func get<Value: Decodable>(
    _ key: some BytesConvertible,
    as type: Value.Type,
    _ options: RangeOptions = RangeOptions(),
    coder: some ValueCoder = PortableJSONCoder()
  ) async throws(ClientError) -> Value? {
    guard let keyValue = try await get(key, options) else { return nil }
    return try keyValue.decoded(as: type, coder: coder)
  }
}

extension KeyValue {
  /// The decoded value. Throws `malformedResponse` for a value that cannot be decoded.
  public func decoded<Value: Decodable>(
    as type: Value.Type,
    coder: some ValueCoder = PortableJSONCoder()
  ) throws(ClientError) -> Value {
    do {
      return try coder.decode(type, from: value)
    } catch {
      let cause: String = (error as? DecodingError)?.explanation ?? "\(error)"
      let text = "the value of \(keyText) cannot be decoded as \(type): \(cause)"
      throw ClientError.malformed(text).with(.notDone)
    }
  }
}
