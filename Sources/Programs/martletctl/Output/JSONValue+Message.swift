import MartletJSON
import MartletProto

/// Messages as etcdctl prints them, which is how Go encodes their structs.
extension JSONValue {
  /// A message, with the names of its fields. Fields with default values are omitted.
  static func message(_ message: any Message) -> JSONValue { .object(fields(of: message)) }

  /// A message with further fields at its end. Go encodes a struct that embeds another one in this way.
  static func extended(_ message: (any Message)?, _ extra: [Field]) -> JSONValue {
    .object((message.map { fields(of: $0) } ?? []) + extra)
  }

  /// In Go's structs, a `oneof` is a field of an interface type. It appears in the JSON under this
  /// name.
  private static let unions = [
    "etcdserverpb.ResponseOp": "Response", "etcdserverpb.RequestOp": "Request",
  ]

  private static func fields(of message: any Message) -> [Field] {
    let name = type(of: message).messageName
    guard let descriptor = MessageDescriptor.named(name) else {
      preconditionFailure("unknown message type \(name)")
    }
    return message.encoded().withUnsafeBytes { fields(descriptor, $0) }
  }

  private static func fields(
    _ descriptor: MessageDescriptor,
    _ content: UnsafeRawBufferPointer
  ) -> [Field] {
    var scanner = WireScanner(content)
    var values: [Int: [WireScanner.Value]] = [:]
    // Decoding cannot fail, because the bytes come from our own encoder.
    while let field = try? scanner.next() { values[field.number, default: []].append(field.value) }
    return descriptor.fields.compactMap { field -> Field? in
      guard let found = values[field.number], let last = found.last else { return nil }
      if field.isRepeated { return (field.name, .array(found.map { value($0, field.kind) })) }
      let plain: Field = (field.name, value(last, field.kind))
      guard field.oneof != nil, let union = unions[descriptor.name] else { return plain }
      return (union, .object([plain]))
    }
  }

  private static func value(_ value: WireScanner.Value, _ kind: FieldDescriptor.Kind) -> JSONValue {
    switch (value, kind) {
    case (.content(let content), .message(let descriptor)): .object(fields(descriptor, content))
    case (.content(let content), .string): .string(String(decoding: content, as: UTF8.self))
    case (.content(let content), _): .bytes(Array(content))
    case (.varint(let number), .bool): .bool(number != 0)
    case (.varint(let number), .uint64), (.varint(let number), .uint32): .integer(number)
    case (.varint(let number), _), (.fixed64(let number), _): .integer(Int64(bitPattern: number))
    case (.fixed32(let number), _): .integer(number)
    }
  }
}
