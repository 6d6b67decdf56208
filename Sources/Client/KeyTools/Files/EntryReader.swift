import MartletBase
import MartletJSON
import MartletYAML

/// Reads keys from a file in JSON or YAML: a list of items with `key` and `value`, as `export` writes it, or an
/// object with the keys as names.
package struct EntryReader {
  private let file: TextFile
  private let events: any TextEventReader
  private enum Place {
    case top, list, map
  }
  private var place = Place.top
  /// Whether there was anything but blanks and comments.
  package private(set) var hasContent = false
  /// The name before this one in an object with keys.
  private var lastName: [UInt8] = []

  /// Reads the file from its beginning.
  package init(_ file: TextFile) throws {
    self.file = file
    try file.rewind()
    let isJSON = try Self.isJSON(file)
    try file.rewind()
    events =
      isJSON
      ? JSONStreamReader(stringBytesMax: KeyEntry.valueBytesMax, input: file.next)
      : YAMLParser(input: file.next)
  }

  /// Whether the first character is a bracket. YAML that begins so is JSON, but for rare exceptions.
  private static func isJSON(_ file: TextFile) throws -> Bool {
    while true {
      let piece = try file.next()
      if piece.isEmpty { return true }
      if let first = piece.first(where: { $0 > 0x20 }) {
        return first == UInt8(ascii: "[") || first == UInt8(ascii: "{")
      }
    }
  }

  /// The next key; nil at the end.
  package mutating func next() throws -> KeyEntry? {
    func failure(_ reason: String, line: Int) -> InputError {
      InputError(.content, "\(file.name), line \(line): \(reason)")
    }
    do {
      return try read()
    } catch let error as TextDefect {
      throw failure(error.reason, line: events.line)
    } catch let error as JSONSyntaxError {
      throw failure("invalid JSON: \(error)", line: events.line)
    } catch let error as YAMLSyntaxError {
      throw error.inputError ?? failure(error.reason, line: error.line)
    }
  }

  private mutating func read() throws -> KeyEntry? {
    while let event = try events.next() {
      hasContent = true
      switch (place, event) {
      case (.top, .arrayStart): place = .list
      case (.top, .objectStart): place = .map
      case (.top, .null), (.list, .arrayEnd), (.map, .objectEnd): place = .top
      case (.list, .objectStart): return try checked(item())
      case (.map, .scalar(let key)):
        let entry = KeyEntry(key: key, value: try value(of: key))
        try checkIsNoRecord(next: key)
        lastName = key
        return try checked(entry)
      default: throw TextDefect(reason: "expected a list of keys or an object with keys")
      }
    }
    return nil
  }

  /// Throws when the names of an object are the fields of one key-value pair, and not keys.
  private func checkIsNoRecord(next name: [UInt8]) throws {
    guard Self.keyFields.contains(lastName) else { return }
    switch String(decoding: name, as: UTF8.self) {
    case "value", "value" + JSONValue.binarySuffix:
      throw TextDefect(reason: "an item with `key` and `value` must be in a list")
    case "create_revision", "CreateRevision":
      throw TextDefect(
        reason:
          "this is the output of `get` or `martletutl db keys`; only files written by `export` can be imported"
      )
    default: break
    }
  }

  private static let keyFields = ["key", "key" + JSONValue.binarySuffix, "Key"].map {
    Array($0.utf8)
  }

  private func checked(_ entry: KeyEntry) throws -> KeyEntry {
    guard !entry.key.isEmpty else { throw TextDefect(reason: "a key is missing or empty") }
    return entry
  }

  /// The value after a name.
  private func value(of name: [UInt8]) throws -> [UInt8] {
    // Quoting takes long, and is needed for messages only.
    func shown() -> String { KeyText.quoted(name) }
    switch try events.next() {
    case .scalar(let value): return value
    case .null: throw TextDefect(reason: "\(shown()) has no value; write an empty value as \"\"")
    default:
      // This is how the output of other commands begins.
      let isResponse = [Array("header".utf8), Array("kvs".utf8)].contains(name)
      throw TextDefect(
        reason: isResponse
          ? "this is the output of `get`; only files written by `export` can be imported"
          : "the value of \(shown()) is not a string; enclose it in quotes"
      )
    }
  }

  private func item() throws -> KeyEntry {
    var entry = KeyEntry()
    var given: Set<String> = []
    while let event = try events.next(), event != .objectEnd {
      guard case .scalar(let bytes) = event else {
        throw TextDefect(reason: "a field name is missing")
      }
      let name = String(decoding: bytes, as: UTF8.self)
      let value = try value(of: bytes)
      let isBinary = name.hasSuffix(JSONValue.binarySuffix)
      let field = isBinary ? String(name.dropLast(JSONValue.binarySuffix.count)) : name
      guard given.insert(field).inserted else {
        throw TextDefect(reason: "duplicate field \(field)")
      }
      let content = isBinary ? Base64.decode(value) : value
      guard let content else { throw TextDefect(reason: "\(name) is not base64") }
      switch field {
      case "key": entry.key = content
      case "value": entry.value = content
      case "lease" where !isBinary: entry.lease = String(decoding: content, as: UTF8.self)
      case "ttl" where !isBinary:
        entry.ttl = Int64(String(decoding: content, as: UTF8.self))
        guard let ttl = entry.ttl, ttl > 0 else {
          throw TextDefect(reason: "ttl must be a positive number of seconds")
        }
      case "create_revision", "mod_revision", "version":
        throw TextDefect(
          reason: "this is the output of `get`; only files written by `export` can be imported"
        )
      default: throw TextDefect(reason: "unknown field \(name.debugDescription)")
      }
    }
    guard given.contains("value") else { throw TextDefect(reason: "a value is missing") }
    return entry
  }
}
