#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// Wraps Foundation's JSON decoder, to find each field by the name of its property, and to explain a failure.
///
/// Foundation leaves an optional `userID` nil if the field is `UserID`, or even `user_id` with its own snake case, and the
/// next write drops the field. Its error for a number that does not fit has no field.
struct FieldDecoder: Decoder {
  private let base: any Decoder

  private static let formatKey: CodingUserInfoKey? = CodingUserInfoKey(rawValue: "martlet.keys")

  static func decode<Value: Decodable>(
    _ type: Value.Type,
    from data: Data,
    keys: PortableJSONCoder.KeyFormat,
    with decoder: JSONDecoder
  ) throws -> Value {
    if let formatKey { decoder.userInfo[formatKey] = keys }
    do {
      return try decoder.decode(Wrapped<Value>.self, from: data).value
    } catch DecodingError.dataCorrupted(let context)
      where (try? decoder.decode(AnyValue.self, from: data)) == nil
    {
      let reason: String =
        "it is not valid JSON, which has no NaN or Infinity; for plain text, use the coder .text"
      throw DecodingError.dataCorrupted(
        .init(codingPath: [], debugDescription: reason, underlyingError: context.underlyingError)
      )
    }
  }

  var codingPath: [any CodingKey] { base.codingPath }
  var userInfo: [CodingUserInfoKey: Any] { base.userInfo }

  func container<Key>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
    let format = Self.formatKey.flatMap { userInfo[$0] as? PortableJSONCoder.KeyFormat }
    let fields: KeyedDecodingContainer<FieldName> = try base.container(keyedBy: FieldName.self)
    return KeyedDecodingContainer(Fields<Key>(base: fields, isSnakeCase: format == .snakeCase))
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
    Items(base: try base.unkeyedContainer())
  }

  func singleValueContainer() throws -> any SingleValueDecodingContainer {
    Single(base: try base.singleValueContainer())
  }

  /// Decodes from any valid JSON.
  private struct AnyValue: Decodable {
    init(from decoder: any Decoder) {}
  }

  /// Makes Foundation decode a value through a `FieldDecoder`.
  private struct Wrapped<Value: Decodable>: Decodable {
    let value: Value

    init(from decoder: any Decoder) throws {
      switch Value.self {
      case is Bool.Type, is String.Type, is Date.Type, is Data.Type, is URL.Type, is Decimal.Type:
        value = try decoder.singleValueContainer().decode(Value.self)
      case is any FixedWidthInteger.Type, is any BinaryFloatingPoint.Type:
        do {
          value = try Value(from: decoder)
        } catch {
          let reason: String = "the number does not fit into \(Value.self)"
          throw try error as? DecodingError ?? decoder.singleValueContainer().failure(reason)
        }
      default: value = try Value(from: FieldDecoder(base: decoder))
      }
    }
  }

  private struct Fields<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let base: KeyedDecodingContainer<FieldName>
    let isSnakeCase: Bool

    var codingPath: [any CodingKey] { base.codingPath }

    var allKeys: [Key] {
      base.allKeys.compactMap {
        Key(stringValue: $0.stringValue)
          ?? (isSnakeCase ? Key(stringValue: $0.camelCased.stringValue) : nil)
      }
    }

    private func name(_ key: Key) -> FieldName {
      let own = FieldName(key.stringValue)
      guard isSnakeCase else { return own }
      // The keys of a dictionary may be any text.
      return Key(stringValue: "") != nil && base.contains(own) ? own : own.snakeCased
    }

    /// A field that belongs to no other property, and is probably meant for this one.
    private func otherSpelling(of key: Key) -> FieldName? {
      base.allKeys.first {
        $0.resembles(key) && Key(stringValue: $0.stringValue).map(name) != $0
      }
    }

    private func existing(_ key: Key) throws(DecodingError) -> FieldName {
      let wanted: FieldName = name(key)
      guard !base.contains(wanted) else { return wanted }
      var reason: String = "it is missing; declare it as optional if its writer may omit it"
      if let found = otherSpelling(of: key) {
        let option: String =
          switch found {
          case FieldName(key.stringValue): ".json(keys: .unchanged)"
          case wanted.snakeCased: ".json(keys: .snakeCase)"
          default: "CodingKeys"
          }
        reason = "it is spelled \(found.stringValue); use \(option)"
      }
      throw .keyNotFound(key, .init(codingPath: codingPath, debugDescription: reason))
    }

    /// Also true for another spelling, so that an optional property gets the error.
    func contains(_ key: Key) -> Bool { base.contains(name(key)) || otherSpelling(of: key) != nil }
    func decodeNil(forKey key: Key) throws -> Bool { try base.decodeNil(forKey: existing(key)) }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
      try base.decode(Wrapped<Value>.self, forKey: existing(key)).value
    }

    func nestedContainer<Nested>(
      keyedBy type: Nested.Type,
      forKey key: Key
    ) throws -> KeyedDecodingContainer<Nested> {
      try FieldDecoder(base: base.superDecoder(forKey: existing(key))).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
      Items(base: try base.nestedUnkeyedContainer(forKey: existing(key)))
    }

    func superDecoder() throws -> any Decoder { FieldDecoder(base: try base.superDecoder()) }

    func superDecoder(forKey key: Key) throws -> any Decoder {
      FieldDecoder(base: try base.superDecoder(forKey: name(key)))
    }
  }

  private struct Items: UnkeyedDecodingContainer {
    var base: any UnkeyedDecodingContainer

    var codingPath: [any CodingKey] { base.codingPath }
    var count: Int? { base.count }
    var isAtEnd: Bool { base.isAtEnd }
    var currentIndex: Int { base.currentIndex }

    mutating func decodeNil() throws -> Bool { try base.decodeNil() }

    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
      try base.decode(Wrapped<Value>.self).value
    }

    mutating func nestedContainer<Nested>(
      keyedBy type: Nested.Type
    ) throws -> KeyedDecodingContainer<Nested> {
      // A failure must not consume the item.
      var advanced: Items = self
      let nested: KeyedDecodingContainer<Nested> = try advanced.superDecoder().container(
        keyedBy: type
      )
      self = advanced
      return nested
    }

    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
      Items(base: try base.nestedUnkeyedContainer())
    }

    mutating func superDecoder() throws -> any Decoder {
      FieldDecoder(base: try base.superDecoder())
    }
  }

  private struct Single: SingleValueDecodingContainer {
    let base: any SingleValueDecodingContainer

    var codingPath: [any CodingKey] { base.codingPath }

    func decodeNil() -> Bool { base.decodeNil() }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
      try base.decode(Wrapped<Value>.self).value
    }
  }
}
