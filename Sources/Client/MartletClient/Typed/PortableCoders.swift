#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// JSON as other languages expect it, and the default of typed keys: dates in ISO 8601, data in base64, and sorted keys.
///
/// Dates are written in UTC, rounded to milliseconds. They are read with any offset, with or without a fraction. A
/// number is read as ``JSONValueCoder`` writes it: as seconds since 2001, not as Unix time.
public struct PortableJSONCoder: ValueCoder {
  private static let fractional = Date.ISO8601FormatStyle(includingFractionalSeconds: true)
  /// The years 1 to 9999, in seconds since 1970.
  private static let years: ClosedRange<Double> = -62_135_769_600...253_402_300_799

  public init() {}

  public func encode(_ value: some Encodable) throws -> [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    encoder.dateEncodingStrategy = .custom { date, encoder in
      try Self.text(of: date).encode(to: encoder)
    }
    return Array(try encoder.encode(value))
  }

  public func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws -> Value {
    let decoder = JSONDecoder()
    decoder.dateDecodingStrategy = .custom { decoder in
      guard let text: String = try? String(from: decoder) else { return try Date(from: decoder) }
      return try (text.contains(".") ? Self.fractional : .iso8601).parse(text)
    }
    return try decoder.decode(type, from: Data(bytes))
  }

  /// Foundation truncates the fraction, so that a date could lose a millisecond each time it is read and written.
  private static func text(of date: Date) throws(EncodingError) -> String {
    guard years.contains(date.timeIntervalSince1970) else {
      throw .invalidValue(
        date.timeIntervalSince1970,
        .init(codingPath: [], debugDescription: "A date must be in the years 1 to 9999.")
      )
    }
    let milliseconds = (date.timeIntervalSince1970 * 1000).rounded()
    let seconds = (milliseconds / 1000).rounded(.down)
    let whole = Date(timeIntervalSince1970: seconds).formatted(.iso8601)
    let fraction = Int(milliseconds - seconds * 1000)
    return fraction == 0 ? whole : "\(whole.dropLast()).\(String(1000 + fraction).dropFirst())Z"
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
}

extension ValueCoder where Self == TextValueCoder {
  /// See ``TextValueCoder``.
  public static var text: TextValueCoder { TextValueCoder() }
}
