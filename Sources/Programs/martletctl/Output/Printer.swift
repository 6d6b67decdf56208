import MartletJSON
import MartletKeyTools
import MartletProto
import MartletTerminal

/// Prints results to standard output in the requested format.
struct Printer: Sendable {
  let format: OutputFormat
  var isHex = false
  /// Whether JSON has keys and values as text instead of in base64.
  var isText = false
  /// Whether the simple format prints only the values, without keys.
  var isValueOnly = false

  func print(_ text: String) { Streams.print(text) }

  /// A name or a message as a part of one line: in quotes with Go's escapes if it has a control character.
  static func name(_ text: String) -> String {
    let isPlain = !text.unicodeScalars.contains { $0.properties.generalCategory == .control }
    return isPlain ? text : KeyText.quoted(RawText.bytes(text))
  }

  /// Prints a value as one line of JSON.
  func json(_ value: JSONValue) {
    Streams.write(value.encoded(asText: isText) + [UInt8(ascii: "\n")])
  }

  /// Writes the encoded message.
  func protobuf(_ message: any Message) { Streams.write(message.encoded()) }

  /// Prints a message. JSON and protobuf are generated from it. `fields` is called for the format of
  /// that name, and `simple` for all others.
  func message(
    _ message: any Message,
    fields: (inout FieldsText) -> Void = { _ in },
    simple: () -> Void
  ) {
    switch format {
    case .json: json(.message(message))
    case .protobuf: protobuf(message)
    case .fields: FieldsText.print(fields)
    case .simple, .table: simple()
    }
  }

  /// The bytes as the simple format prints them: as hexadecimal escapes with `--hex`, and otherwise unchanged, except for
  /// control characters on a terminal.
  func shown(_ bytes: [UInt8]) -> [UInt8] {
    isHex ? KeyText.hex(bytes) : ControlCharacters.escapedOnTerminal(bytes)
  }

  /// The bytes as they are printed within a line of text: what is not printable is in quotes with Go's escapes.
  func line(_ bytes: [UInt8]) -> [UInt8] {
    isHex ? KeyText.hex(bytes) : KeyText.line(bytes)
  }

  func pair(_ pair: Mvccpb.KeyValue) {
    var text: [UInt8] = isValueOnly ? [] : shown(pair.key) + [UInt8(ascii: "\n")]
    text += shown(pair.value)
    text.append(UInt8(ascii: "\n"))
    Streams.write(text)
  }
}

/// Builds the output of `--write-out=fields`.
struct FieldsText {
  private var bytes: [UInt8] = []

  static func print(_ body: (inout FieldsText) -> Void) {
    var text = FieldsText()
    body(&text)
    Streams.write(ControlCharacters.escaped(text.bytes))
  }

  mutating func add(_ name: String, _ value: some CustomStringConvertible) {
    bytes += "\"\(name)\" : \(value)\n".utf8
  }

  mutating func add(_ name: String, quoted value: [UInt8]) {
    bytes += "\"\(name)\" : ".utf8
    bytes += GoText.quoted(value)
    bytes.append(UInt8(ascii: "\n"))
  }

  mutating func add(_ name: String, quoted value: String) {
    add(name, quoted: RawText.bytes(value))
  }

  mutating func blank() { bytes.append(UInt8(ascii: "\n")) }

  mutating func header(_ header: Etcdserverpb.ResponseHeader?) {
    add("ClusterID", header?.clusterID ?? 0)
    add("MemberID", header?.memberID ?? 0)
    add("Revision", header?.revision ?? 0)
    add("RaftTerm", header?.raftTerm ?? 0)
  }

  /// `prefix` is put before each name, such as `Prev` for the previous pair.
  mutating func pair(_ pair: Mvccpb.KeyValue, _ prefix: String = "") {
    add("\(prefix)Key", quoted: pair.key)
    add("\(prefix)CreateRevision", pair.createRevision)
    add("\(prefix)ModRevision", pair.modRevision)
    add("\(prefix)Version", pair.version)
    add("\(prefix)Value", quoted: pair.value)
    add("\(prefix)Lease", pair.lease)
  }
}
