import MartletBase
import MartletProto

/// A JSON value. It is encoded as by Go's encoder: fields keep their order, bytes are in base64, and
/// `<`, `>` and `&` are escaped.
enum JSONValue: Sendable {
  case null
  case bool(Bool)
  case number(String)
  case string(String)
  case bytes([UInt8])
  case array([JSONValue])
  case object([(name: String, value: JSONValue)])
  /// A message, with the names of its fields. Fields with default values are left out.
  case message(any Message)
  /// A message with further fields at its end.
  indirect case extended(any Message, [(name: String, value: JSONValue)])

  static func integer(_ number: some BinaryInteger) -> JSONValue { .number(String(number)) }

  /// `asText`: See `JSONWriter.showsText`.
  func encoded(asText: Bool = false) -> [UInt8] {
    var writer = JSONWriter(showsText: asText)
    writer.write(self)
    return writer.bytes
  }

  /// Whether there are bytes in it, directly or in a list, that are not text.
  fileprivate var isBinary: Bool {
    switch self {
    case .bytes(let content): JSONWriter.text(content) == nil
    case .array(let values): values.contains { $0.isBinary }
    default: false
    }
  }
}

struct JSONWriter {
  /// Whether keys and values are written as text instead of in base64. Those that are not text are still in
  /// base64, and the name of their field ends with `_base64`.
  let showsText: Bool
  private(set) var bytes: [UInt8] = []

  init(showsText: Bool = false) {
    self.showsText = showsText
  }

  fileprivate static let binarySuffix = "_base64"

  /// The bytes as text; nil when they are not UTF-8.
  fileprivate static func text(_ content: [UInt8]) -> String? {
    String(validating: content, as: UTF8.self)
  }

  mutating func write(_ value: JSONValue) {
    switch value {
    case .null: append("null")
    case .bool(let value): append(value ? "true" : "false")
    case .number(let text): append(text)
    case .string(let text): string(text)
    case .bytes(let content):
      if showsText, let text = Self.text(content) { string(text) } else { base64(content) }
    case .array(let values):
      append("[")
      for (index, value) in values.enumerated() {
        if index > 0 { append(",") }
        write(value)
      }
      append("]")
    case .object(let fields):
      append("{")
      self.fields(fields, isFirst: true)
      append("}")
    case .message(let message): self.message(message, and: [])
    case .extended(let message, let fields): self.message(message, and: fields)
    }
  }

  private mutating func fields(_ fields: [(name: String, value: JSONValue)], isFirst: Bool) {
    var isFirst = isFirst
    for field in fields {
      if !isFirst { append(",") }
      isFirst = false
      if showsText, field.value.isBinary {
        string(field.name + Self.binarySuffix)
        append(":")
        binary(field.value)
      } else {
        string(field.name)
        append(":")
        write(field.value)
      }
    }
  }

  /// Writes bytes, or a list of them, in base64.
  private mutating func binary(_ value: JSONValue) {
    var writer = JSONWriter()
    writer.write(value)
    bytes += writer.bytes
  }

  private mutating func append(_ text: String) { bytes += text.utf8 }

  /// Characters that terminals obey, or that YAML, of which this JSON is a part, does not allow.
  private static func isInvisible(_ scalar: Unicode.Scalar) -> Bool {
    switch scalar.value {
    case 0x7f..<0xa0, 0xfeff, 0xfffe, 0xffff: true
    default: false
    }
  }

  private mutating func string(_ text: String) {
    append("\"")
    defer { append("\"") }
    // Most text has nothing to escape.
    if text.utf8.allSatisfy(Self.isPlain) { return append(text) }
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\"": append("\\\"")
      case "\\": append("\\\\")
      case "\n": append("\\n")
      case "\r": append("\\r")
      case "\t": append("\\t")
      case "<" where !showsText, ">" where !showsText, "&" where !showsText, "\u{2028}", "\u{2029}":
        append("\\u\(GoText.hex(scalar.value, 4))")
      case _ where scalar.value < 0x20 || showsText && Self.isInvisible(scalar):
        append("\\u\(GoText.hex(scalar.value, 4))")
      case _ where scalar.isASCII: bytes.append(UInt8(truncatingIfNeeded: scalar.value))
      default: append(String(scalar))
      }
    }
  }

  /// Whether a byte stands for itself in every text.
  private static func isPlain(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "<"), UInt8(ascii: ">"),
      UInt8(ascii: "&"):
      false
    default: (0x20..<0x7f).contains(byte)
    }
  }

  private mutating func base64(_ content: [UInt8]) {
    append("\"\(Base64.encode(content))\"")
  }

  // MARK: Messages

  private mutating func message(
    _ message: any Message,
    and fields: [(name: String, value: JSONValue)]
  ) {
    let name = type(of: message).messageName
    guard let descriptor = MessageDescriptor.named(name) else {
      preconditionFailure("there is no message \(name)")
    }
    message.encoded().withUnsafeBytes { object(descriptor, $0, and: fields) }
  }

  /// In Go's structs, a `oneof` is a field of an interface type. It appears in the JSON under this
  /// name.
  private static let unions = [
    "etcdserverpb.ResponseOp": "Response", "etcdserverpb.RequestOp": "Request",
  ]

  private mutating func object(
    _ descriptor: MessageDescriptor,
    _ content: UnsafeRawBufferPointer,
    and extra: [(name: String, value: JSONValue)] = []
  ) {
    var scanner = WireScanner(content)
    var values: [Int: [WireScanner.Value]] = [:]
    // Decoding cannot fail, because the bytes come from our own encoder.
    while let field = try? scanner.next() { values[field.number, default: []].append(field.value) }
    let union = Self.unions[descriptor.name]
    append("{")
    var isFirst = true
    for field in descriptor.fields {
      guard let found = values[field.number], let last = found.last else { continue }
      if !isFirst { append(",") }
      isFirst = false
      if let union, field.oneof != nil {
        append("\"\(union)\":{\"\(field.name)\":")
        self.value(last, field.kind)
        append("}")
        continue
      }
      if showsText, case .bytes = field.kind {
        bytes(field, found)
        continue
      }
      append("\"\(field.name)\":")
      if field.isRepeated {
        list(found, field.kind)
      } else {
        value(last, field.kind)
      }
    }
    fields(extra, isFirst: isFirst)
    append("}")
  }

  /// Writes a field of bytes as text, or under another name in base64.
  private mutating func bytes(_ field: FieldDescriptor, _ found: [WireScanner.Value]) {
    let contents = found.map { value -> JSONValue in
      guard case .content(let content) = value else { return .bytes([]) }
      return .bytes(Array(content))
    }
    let value = field.isRepeated ? .array(contents) : contents[contents.count - 1]
    fields([(field.name, value)], isFirst: true)
  }

  private mutating func list(_ values: [WireScanner.Value], _ kind: FieldDescriptor.Kind) {
    append("[")
    for (index, value) in values.enumerated() {
      if index > 0 { append(",") }
      self.value(value, kind)
    }
    append("]")
  }

  private mutating func value(_ value: WireScanner.Value, _ kind: FieldDescriptor.Kind) {
    switch (value, kind) {
    case (.content(let content), .message(let descriptor)): object(descriptor, content)
    case (.content(let content), .string): string(String(decoding: content, as: UTF8.self))
    case (.content(let content), _): base64(Array(content))
    case (.varint(let number), .bool): append(number == 0 ? "false" : "true")
    case (.varint(let number), .uint64), (.varint(let number), .uint32): append(String(number))
    case (.varint(let number), _), (.fixed64(let number), _):
      append(String(Int64(bitPattern: number)))
    case (.fixed32(let number), _): append(String(number))
    }
  }
}
