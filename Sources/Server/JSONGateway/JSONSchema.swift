import MartletProto

/// The message types in the form that transcoding needs. It is made once from the descriptors, so
/// that a request has to look up no C tables and build no names.
final class JSONSchema: Sendable {
  enum Kind: Sendable {
    case int32
    case int64
    case uint32
    case uint64
    case bool
    case string
    case bytes
    case `enum`(EnumNames)
    /// A message, by the index of its type in `messages`.
    case message(Int)

    /// The name of the kind in error texts.
    var text: String {
      switch self {
      case .int32: "int32"
      case .int64: "int64"
      case .uint32: "uint32"
      case .uint64: "uint64"
      case .bool: "bool"
      case .string: "string"
      case .bytes: "bytes"
      case .enum: "enum"
      case .message: "message"
      }
    }

    /// The form of a valid value, for error texts.
    var form: String {
      switch self {
      case .int32: "a signed 32-bit decimal integer"
      case .int64: "a signed 64-bit decimal integer"
      case .uint32: "an unsigned 32-bit decimal integer"
      case .uint64: "an unsigned 64-bit decimal integer"
      case .bool: "true or false, without quotes"
      case .string: "a string"
      case .bytes: "a base64 string, such as Zm9v for foo"
      case .enum(let values): "one of " + values.numbers.keys.sorted().joined(separator: ", ")
      case .message: "an object"
      }
    }

    /// Whether the value is a varint on the wire.
    var isNumber: Bool {
      switch self {
      case .int32, .int64, .uint32, .uint64, .bool, .enum: true
      case .string, .bytes, .message: false
      }
    }
  }

  struct Field: Sendable {
    let name: String
    /// The name that is used in error texts.
    let jsonName: String
    /// The name as it is written to JSON: in quotes, and followed by a colon.
    let label: [UInt8]
    let number: Int
    let kind: Kind
    let isRepeated: Bool
    let oneof: Int?
    /// See `FieldDescriptor`.
    let offset: Int
    let quantifierOffset: Int
  }

  struct MessageType: Sendable {
    let descriptor: MessageDescriptor
    /// Ordered by number.
    let fields: [Field]
    /// Indexes in `fields`, by proto name and by JSON name.
    let byName: [String: Int]
  }

  /// The names of an enum's values, with a table for each direction.
  final class EnumNames: Sendable {
    let numbers: [String: Int32]
    let names: [Int32: String]

    init(_ descriptor: EnumDescriptor) {
      numbers = Dictionary(descriptor.values.map { ($0.name, $0.number) }) { first, _ in first }
      names = Dictionary(descriptor.values.map { ($0.number, $0.name) }) { first, _ in first }
    }
  }

  static let all = JSONSchema(MessageDescriptor.all)

  let messages: [MessageType]
  private let positions: [MessageDescriptor: Int]

  private init(_ descriptors: [MessageDescriptor]) {
    let positions = Dictionary(
      uniqueKeysWithValues: descriptors.enumerated().map { ($0.element, $0.offset) }
    )
    self.positions = positions
    messages = descriptors.map { Self.type($0, positions) }
  }

  /// The index of a message type in `messages`.
  func position(of descriptor: MessageDescriptor) -> Int {
    guard let position = positions[descriptor] else {
      preconditionFailure("unknown message type \(descriptor.name)")
    }
    return position
  }

  private static func type(
    _ descriptor: MessageDescriptor,
    _ positions: [MessageDescriptor: Int]
  ) -> MessageType {
    let found = descriptor.fields
    var byName: [String: Int] = [:]
    for (index, field) in found.enumerated() {
      byName[field.jsonName] = index
    }
    // A proto name takes precedence over another field's JSON name.
    for (index, field) in found.enumerated() {
      byName[field.name] = index
    }
    let fields = found.map { field in
      Field(
        name: field.name,
        jsonName: field.jsonName,
        label: Array("\"\(field.name)\":".utf8),
        number: field.number,
        kind: kind(field.kind, positions),
        isRepeated: field.isRepeated,
        oneof: field.oneof,
        offset: field.offset,
        quantifierOffset: field.quantifierOffset
      )
    }
    return MessageType(descriptor: descriptor, fields: fields, byName: byName)
  }

  private static func kind(
    _ kind: FieldDescriptor.Kind,
    _ positions: [MessageDescriptor: Int]
  ) -> Kind {
    switch kind {
    case .int32: .int32
    case .int64: .int64
    case .uint32: .uint32
    case .uint64: .uint64
    case .fixed64: preconditionFailure("fixed64 fields have no JSON form")
    case .bool: .bool
    case .string: .string
    case .bytes: .bytes
    case .enum(let descriptor): .enum(EnumNames(descriptor))
    case .message(let descriptor): .message(positions[descriptor] ?? 0)
    }
  }
}
