#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// JSON as other languages expect it, and the default of all calls: dates in ISO 8601, data in base64, and sorted keys.
///
///     let jobs = TypedPrefix<Job>("jobs/", coder: .json(dates: .unixSeconds, keys: .snakeCase))
///
/// It never guesses: another form of a date, or another spelling of a field, is an error that names the option that would read it.
public struct PortableJSONCoder: ValueCoder {
  /// How the names of properties are spelled in JSON. The keys of dictionaries stay as they are.
  public struct KeyFormat: Hashable, Sendable {
    private let isSnakeCase: Bool

    /// As in Swift, or in the type's `CodingKeys`.
    public static let unchanged = KeyFormat(isSnakeCase: false)
    /// `created_at` for `createdAt`, and `user_id` for `userID`. A name that begins with a capital letter stays as it is.
    public static let snakeCase = KeyFormat(isSnakeCase: true)
  }

  public let dates: DateFormat
  public let keys: KeyFormat

  public init() {
    self.init(dates: .iso8601, keys: .unchanged)
  }

  public init(dates: DateFormat = .iso8601, keys: KeyFormat = .unchanged) {
    self.dates = dates
    self.keys = keys
  }

  public func encode(_ value: some Encodable) throws -> [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    encoder.dateEncodingStrategy = .custom { [dates] in try dates.encode($0, to: $1) }
    if keys == .snakeCase {
      encoder.keyEncodingStrategy = .custom { FieldName($0.last?.stringValue ?? "").snakeCased }
    }
    return Array(try encoder.encode(value))
  }

  public func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws -> Value {
    let decoder = JSONDecoder()
    decoder.dateDecodingStrategy = .custom { [dates] in try dates.decode(from: $0) }
    return try FieldDecoder.decode(type, from: Data(bytes), keys: keys, with: decoder)
  }
}

/// Values as people write them with `martletctl put`: a value that is a string in JSON, such as a `String`, a date or an
/// enumeration, has no quotes. Other values are JSON.
public struct TextValueCoder: ValueCoder {
  private let json = PortableJSONCoder()

  public init() {}

  public func encode(_ value: some Encodable) throws -> [UInt8] {
    let bytes = try json.encode(value)
    return bytes.first == UInt8(ascii: "\"")
      ? try json.decode(String.self, from: bytes).bytes : bytes
  }

  public func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws -> Value {
    guard let text = String(validating: bytes, as: UTF8.self) else {
      throw DecodingError.dataCorrupted(
        .init(codingPath: [], debugDescription: "The value is not UTF-8.")
      )
    }
    do {
      return try json.decode(type, from: json.encode(text))
    } catch DecodingError.typeMismatch {
      return try json.decode(type, from: bytes)
    }
  }
}

extension ValueCoder where Self == PortableJSONCoder {
  /// See ``PortableJSONCoder``.
  public static var json: PortableJSONCoder { PortableJSONCoder() }

  /// JSON with the dates and the names of another program. See ``PortableJSONCoder``.
  public static func json(
    dates: PortableJSONCoder.DateFormat = .iso8601,
    keys: PortableJSONCoder.KeyFormat = .unchanged
  ) -> PortableJSONCoder {
    PortableJSONCoder(dates: dates, keys: keys)
  }
}

extension ValueCoder where Self == TextValueCoder {
  /// See ``TextValueCoder``.
  public static var text: TextValueCoder { TextValueCoder() }
}
