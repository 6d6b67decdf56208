import MartletProto

/// The names and types of protobuf fields.
struct ProtoSchema: Sendable {
  /// The values of `google.protobuf.FieldDescriptorProto.Type`.
  enum FieldType: UInt64, Sendable {
    case double = 1
    case float = 2
    case int64 = 3
    case uint64 = 4
    case int32 = 5
    case fixed64 = 6
    case fixed32 = 7
    case bool = 8
    case string = 9
    case group = 10
    case message = 11
    case bytes = 12
    case uint32 = 13
    case enumeration = 14
    case sfixed32 = 15
    case sfixed64 = 16
    case sint32 = 17
    case sint64 = 18

    /// The size of a fixed-width number.
    var width: Int? {
      switch self {
      case .double, .fixed64, .sfixed64: 8
      case .float, .fixed32, .sfixed32: 4
      default: nil
      }
    }

    var isNumber: Bool { self != .string && self != .bytes && self != .message && self != .group }
  }

  struct Field: Sendable {
    var name: String
    var type: FieldType
    /// The full name of a message or an enum, with a leading dot.
    var typeName = ""
    var isRepeated = false

    /// Whether the wire type is that of this field. Repeated numbers may be packed.
    func accepts(_ value: WireScanner.Value) -> Bool {
      switch value {
      case .varint: type.isNumber && type.width == nil
      case .fixed64: type.width == 8
      case .fixed32: type.width == 4
      case .content: type.isNumber ? isRepeated : type != .group
      }
    }
  }

  struct MessageType: Sendable {
    var fields: [Int: Field] = [:]
    var isMapEntry = false
  }

  /// By full name, with a leading dot.
  var messages: [String: MessageType] = [:]
  var enums: [String: [Int32: String]] = [:]
  /// The packages that have a top-level message of each name.
  var packages: [String: [String]] = [:]
}
