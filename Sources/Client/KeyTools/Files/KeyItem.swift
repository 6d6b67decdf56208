import MartletBase
import MartletJSON

/// The fields of one key in a list, and their meaning in each layout.
struct KeyItem {
  private var fields: [String: [UInt8]] = [:]

  static let exportFields: Set<String> = [
    "key", "key" + JSONValue.binarySuffix, "value", "value" + JSONValue.binarySuffix, "lease",
    "ttl",
  ]
  static let etcdctlFields: Set<String> = [
    "key", "value", "lease", "create_revision", "mod_revision", "version",
  ]
  static let consulFields: Set<String> = ["key", "value", "flags", "namespace", "partition"]

  /// Reads to the end of an object, whose fields must be among `known`.
  init(_ events: any TextEventReader, known: Set<String>) throws {
    while let name = try events.nextField() {
      guard known.contains(name) else {
        let advice: String =
          Self.etcdctlFields.contains(name)
          ? "if keys and values are in base64, as from `etcdctl get`, add --layout etcdctl"
          : "an item has `key` and `value`; for one key per leaf instead, add --layout nested"
        throw TextDefect(reason: "unknown field \(name.debugDescription); \(advice)")
      }
      guard fields.updateValue(try events.nextScalar(of: name), forKey: name) == nil else {
        throw TextDefect(reason: "duplicate field \(name)")
      }
    }
  }

  func isNonzero(_ name: String) -> Bool { text(name).map { $0 != "0" } ?? false }

  func exportEntry() throws(TextDefect) -> KeyEntry {
    guard let value = try textOrBinary("value") else { throw Self.missingValue }
    var entry = KeyEntry(key: try textOrBinary("key") ?? [], value: value)
    entry.lease = text("lease")
    if let digits = text("ttl") {
      guard let ttl = Int64(digits), ttl > 0 else {
        throw TextDefect(reason: "ttl must be a positive number of seconds")
      }
      entry.ttl = ttl
    }
    return entry
  }

  /// etcdctl omits an empty value.
  func etcdctlEntry() throws(TextDefect) -> KeyEntry {
    try KeyEntry(key: decoded("key") ?? [], value: decoded("value") ?? [])
  }

  func consulEntry() throws(TextDefect) -> KeyEntry {
    guard let value = try decoded("value") else { throw Self.missingValue }
    return KeyEntry(key: fields["key"] ?? [], value: value)
  }

  private static let missingValue = TextDefect(reason: "a value is missing")

  private func text(_ name: String) -> String? {
    fields[name].map { String(decoding: $0, as: UTF8.self) }
  }

  private func decoded(_ name: String) throws(TextDefect) -> [UInt8]? {
    guard let encoded = fields[name] else { return nil }
    guard let bytes = Base64.decode(encoded) else {
      throw TextDefect(reason: "\(name) is not base64")
    }
    return bytes
  }

  private func textOrBinary(_ name: String) throws(TextDefect) -> [UInt8]? {
    guard let binary = try decoded(name + JSONValue.binarySuffix) else { return fields[name] }
    guard fields[name] == nil else { throw TextDefect(reason: "duplicate field \(name)") }
    return binary
  }
}
