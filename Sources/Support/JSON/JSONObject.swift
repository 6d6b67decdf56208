/// An object of a JSON text, whose fields are asked for by name. A field that is missing and one that is null
/// are nil; of several with one name the last counts.
///
/// It reads the tree in etcd's v2 snapshots, whose field names are users' keys. `JSONDecoder` would keep only one of two keys
/// that Unicode considers equivalent, such as `\u00e9` and `e\u0301`. Other documents use `JSONDocument`.
package struct JSONObject {
  private let text: [UInt8]
  private let rows: ContiguousArray<JSONTape.Row>
  private let index: Int

  private init(
    _ text: [UInt8],
    _ rows: ContiguousArray<JSONTape.Row>,
    at index: Int
  ) throws(JSONMismatch) {
    guard rows[index].kind == .object else { throw JSONMismatch() }
    self.text = text
    self.rows = rows
    self.index = index
  }

  /// Reads a text that is one object and nothing else.
  package init(_ text: [UInt8]) throws(JSONMismatch) {
    guard String(validating: text, as: UTF8.self) != nil else { throw JSONMismatch() }
    var tape = JSONTape()
    let rows = text.withUnsafeBytes { bytes -> ContiguousArray<JSONTape.Row>? in
      var offset = 0
      var rest = JSONTape()
      guard (try? tape.read(bytes, at: &offset)) == true,
        (try? rest.read(bytes, at: &offset)) == false
      else { return nil }
      return tape.rows
    }
    guard let rows else { throw JSONMismatch() }
    try self.init(text, rows, at: 0)
  }

  private func value(_ name: String) -> Int? {
    var found: Int?
    var key = index + 1
    while key < Int(rows[index].next) {
      if string(key) == name { found = key + 1 }
      key = Int(rows[key + 1].next)
    }
    return found.flatMap { rows[$0].kind == .null ? nil : $0 }
  }

  private func string(_ row: Int) -> String? {
    switch rows[row].kind {
    case .plainString: String(decoding: text[rows[row].range], as: UTF8.self)
    case .escapedString:
      text.withUnsafeBytes { unescaped(UnsafeRawBufferPointer(rebasing: $0[rows[row].range])) }
    default: nil
    }
  }

  package func text(_ name: String) throws(JSONMismatch) -> String? {
    guard let row = value(name) else { return nil }
    guard let text = string(row) else { throw JSONMismatch() }
    return text
  }

  package func object(_ name: String) throws(JSONMismatch) -> JSONObject? {
    guard let row = value(name) else { return nil }
    return try JSONObject(text, rows, at: row)
  }

  /// All fields, whose values must be objects, in the order of the text.
  package func objects() throws(JSONMismatch) -> [(name: String, object: JSONObject)] {
    var objects: [(name: String, object: JSONObject)] = []
    var key = index + 1
    while key < Int(rows[index].next) {
      guard let name = string(key) else { throw JSONMismatch() }
      objects.append((name, try JSONObject(text, rows, at: key + 1)))
      key = Int(rows[key + 1].next)
    }
    return objects
  }

  package func integer<Value: FixedWidthInteger>(_ name: String) throws(JSONMismatch) -> Value? {
    guard let row = value(name) else { return nil }
    let number: Value? = text.withUnsafeBytes {
      rows[row].kind == .number
        ? JSONInteger.value(of: UnsafeRawBufferPointer(rebasing: $0[rows[row].range])) : nil
    }
    guard let number else { throw JSONMismatch() }
    return number
  }
}
