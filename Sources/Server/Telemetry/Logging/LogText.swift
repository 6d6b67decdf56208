package import Logging
import MartletBase
import MartletJSON

/// Turns log events into lines; no I/O.
package enum LogText {
  /// Metadata nested deeper than this is written as "...".
  static let depthMax = 8

  /// One JSON object with zap's keys: level, ts, caller, msg, then the fields by name. A field
  /// that has one of those names gets `field.` before it.
  package static func json(
    time: String,
    level: String,
    caller: String,
    message: String,
    fields: Logger.Metadata
  ) -> String {
    let fixed: [JSONValue.Field] = [
      ("level", .string(level)), ("ts", .string(time)), ("caller", .string(caller)),
      ("msg", .string(message)),
    ]
    let own = json(fields, depth: 0).map { name, value -> JSONValue.Field in
      (fixed.contains { $0.name == name } ? "field.\(name)" : name, value)
    }
    return JSONValue.object(fixed + own).text(.log)
  }

  /// `time LEVEL message key=value ...`, for people. Control characters are escaped, and values
  /// that hold spaces are quoted, so that an event is always one line.
  package static func console(
    time: String,
    level: String,
    message: String,
    fields: Logger.Metadata
  ) -> String {
    let padded = Columns.padded(level.uppercased(), to: 5, .left)
    var line = "\(time) \(padded) \(escaped(message))"
    for (key, value) in fields.sorted(by: { $0.key < $1.key }) {
      line += " \(escaped(key))="
      switch value {
      case .string(let text): line += plain(text)
      case .stringConvertible(let value): line += plain(value.description)
      case .array, .dictionary: line += json(value, depth: 0).text(.log)
      }
    }
    return line
  }

  private static func plain(_ text: String) -> String {
    let isPlain = text.unicodeScalars.allSatisfy {
      $0 != " " && $0 != "\"" && $0 != "=" && !JSONEscapes.log.applies(to: $0)
    }
    return isPlain && !text.isEmpty ? text : quoted(text)
  }

  private static func json(_ fields: Logger.Metadata, depth: Int) -> [JSONValue.Field] {
    fields.sorted { $0.key < $1.key }.map { ($0.key, json($0.value, depth: depth)) }
  }

  private static func json(_ value: Logger.Metadata.Value, depth: Int) -> JSONValue {
    guard depth < depthMax else { return .string("...") }
    switch value {
    case .string(let text): return .string(text)
    case .stringConvertible(let integer as any BinaryInteger): return .number(integer.description)
    case .stringConvertible(let bool as Bool): return .bool(bool)
    case .stringConvertible(let value): return .string(value.description)
    case .array(let items): return .array(items.map { json($0, depth: depth + 1) })
    case .dictionary(let entries): return .object(json(entries, depth: depth + 1))
    }
  }

  /// A JSON string.
  package static func quoted(_ text: String) -> String { JSONValue.string(text).text(.log) }

  private static func escaped(_ text: String) -> String {
    var writer = ByteWriter()
    Array(text.utf8).withUnsafeBytes { writer.append(escaped: $0, .log) }
    return String(decoding: writer.bytes, as: UTF8.self)
  }

  /// UTC with microseconds, as etcd writes it: `2026-11-23T19:26:07.472136Z`.
  package static func timestamp(nanosecondsSince1970 time: Int64) -> String {
    var writer = ByteWriter(capacity: 32)
    writer.append(timestamp: time / 1000 * 1000, digitsMin: 6)
    return String(decoding: writer.bytes, as: UTF8.self)
  }
}
