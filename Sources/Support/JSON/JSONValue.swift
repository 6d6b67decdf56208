package import MartletBase

/// A JSON value to be written. It is encoded as by Go's encoder: without white space, with fields in their order
/// and bytes in base64.
package enum JSONValue: Sendable {
  package typealias Field = (name: String, value: JSONValue)

  case null
  case bool(Bool)
  /// The digits, which are written as they are.
  case number(String)
  case string(String)
  case bytes([UInt8])
  case array([JSONValue])
  case object([Field])

  /// Ends the name of a field whose bytes are in base64 although text was requested.
  package static let binarySuffix = "_base64"

  package static func integer(_ number: some BinaryInteger) -> JSONValue { .number(String(number)) }

  package static func strings(_ texts: [String]) -> JSONValue { .array(texts.map { .string($0) }) }

  /// With `asText`, the result is meant for people: bytes are written as text, and markup is not escaped. Bytes
  /// that are not UTF-8 are still in base64, and the name of their field gets `binarySuffix`.
  package func encoded(asText: Bool = false) -> [UInt8] {
    var writer = ByteWriter()
    writer.append(json: self, asText ? .readable : .go, bytesAsText: asText)
    return Array(writer.bytes)
  }

  package func text(_ escapes: JSONEscapes = .go) -> String {
    var writer = ByteWriter()
    writer.append(json: self, escapes)
    return String(decoding: writer.bytes, as: UTF8.self)
  }

  /// Whether it has bytes that are not UTF-8, directly or in an array.
  fileprivate var isBinary: Bool {
    switch self {
    case .bytes(let content): String(validating: content, as: UTF8.self) == nil
    case .array(let values): values.contains { $0.isBinary }
    default: false
    }
  }
}

extension JSONValue: ExpressibleByDictionaryLiteral {
  /// An object. Fields whose value is nil are omitted.
  package init(dictionaryLiteral fields: (String, JSONValue?)...) {
    self = .object(fields.compactMap { name, value in value.map { (name, $0) } })
  }
}

extension ByteWriter {
  package mutating func append(
    json value: JSONValue,
    _ escapes: JSONEscapes,
    bytesAsText: Bool = false
  ) {
    switch value {
    case .null: append(text: "null")
    case .bool(let value): append(text: value ? "true" : "false")
    case .number(var digits): digits.withUTF8 { append(UnsafeRawBufferPointer($0)) }
    case .string(let text): append(quoted: text, escapes)
    case .bytes(let content):
      let isText = bytesAsText && !value.isBinary
      content.withUnsafeBytes { isText ? append(quoted: $0, escapes) : append(quotedBase64: $0) }
    case .array(let values):
      append(text: "[")
      for (index, value) in values.enumerated() {
        if index > 0 { append(text: ",") }
        append(json: value, escapes, bytesAsText: bytesAsText)
      }
      append(text: "]")
    case .object(let fields):
      append(text: "{")
      for (index, (name, value)) in fields.enumerated() {
        if index > 0 { append(text: ",") }
        let isRenamed = bytesAsText && value.isBinary
        append(quoted: isRenamed ? name + JSONValue.binarySuffix : name, escapes)
        append(text: ":")
        append(json: value, escapes, bytesAsText: bytesAsText && !isRenamed)
      }
      append(text: "}")
    }
  }
}
