import MartletBase
import MartletJSON
import MartletYAML

/// Reads a file in JSON or YAML part by part.
protocol TextEventReader {
  /// The next part; nil at the end.
  func next() throws -> JSONEvent?
  /// The line of the last part, counted from 1.
  var line: Int { get }
}

/// Why a file cannot be read.
struct TextDefect: Error, CustomStringConvertible {
  let reason: String

  var description: String { reason }
}

extension JSONStreamReader: TextEventReader {}

extension YAMLParser: TextEventReader {
  func next() throws -> JSONEvent? {
    while let event = try nextEvent() {
      switch event {
      case .documentStart: continue
      case .listStart: return .arrayStart
      case .listEnd: return .arrayEnd
      case .mappingStart: return .objectStart
      case .mappingEnd: return .objectEnd
      case .alias: throw TextDefect(reason: "aliases (*name) are not supported")
      case .scalar(let scalar):
        guard scalar.isBinary else { return scalar.isNull ? .null : .scalar(scalar.bytes) }
        guard let bytes = Base64.decode(scalar.bytes.filter { $0 != 0x20 }) else {
          throw TextDefect(reason: "a !!binary value is not base64")
        }
        return .scalar(bytes)
      }
    }
    return nil
  }
}

extension TextEventReader {
  /// The next name in an object; nil at its end.
  func nextName() throws -> [UInt8]? {
    switch try next() {
    case .scalar(let name): return name
    case .objectEnd, nil: return nil
    default: throw TextDefect(reason: "a field name is missing")
    }
  }

  func nextField() throws -> String? {
    try nextName().map { String(decoding: $0, as: UTF8.self) }
  }

  /// The value of the field `name`.
  func nextScalar(of name: String) throws -> [UInt8] {
    switch try next() {
    case .scalar(let value): return value
    case .null:
      throw TextDefect(
        reason: "\(name.debugDescription) has no value; write an empty value as \"\""
      )
    default:
      throw TextDefect(
        reason: "the value of \(name.debugDescription) is not a string; enclose it in quotes"
      )
    }
  }
}
