#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// Turns values into bytes and back, for the calls that take and give `Codable` values.
///
/// The default is `PortableJSONCoder` for typed keys, and `JSONValueCoder` elsewhere.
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

/// Values as JSON, with sorted keys, so that equal values have equal bytes and can be compared in
/// transactions. Dates are written as seconds since 2001, which is Foundation's default, and also read in ISO 8601.
public struct JSONValueCoder: ValueCoder {
  public init() {}

  public func encode(_ value: some Encodable) throws -> [UInt8] {
    try PortableJSONCoder(dates: .secondsSince2001).encode(value)
  }

  public func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws -> Value {
    do {
      return try JSONDecoder().decode(type, from: Data(bytes))
    } catch {
      // This also reads dates in ISO 8601, and its errors say more.
      return try PortableJSONCoder(dates: .secondsSince2001).decode(type, from: bytes)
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
    coder: some ValueCoder = JSONValueCoder()
  ) async throws(ClientError) -> PutResult {
    try await put(key, coder.bytes(of: value), lease: lease)
  }

  /// The decoded value of a key; nil when there is no such key. Throws `malformedResponse` for a
  /// value that cannot be decoded.
  public func get<Value: Decodable>(
    _ key: some BytesConvertible,
    as type: Value.Type,
    _ options: RangeOptions = RangeOptions(),
    coder: some ValueCoder = JSONValueCoder()
  ) async throws(ClientError) -> Value? {
    guard let keyValue = try await get(key, options) else { return nil }
    return try keyValue.decoded(as: type, coder: coder)
  }
}

extension KeyValue {
  /// The decoded value. Throws `malformedResponse` for a value that cannot be decoded.
  public func decoded<Value: Decodable>(
    as type: Value.Type,
    coder: some ValueCoder = JSONValueCoder()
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
