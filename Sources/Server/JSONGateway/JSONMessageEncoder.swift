import MartletBase
import MartletJSON
import MartletProto

/// Converts a decoded message to JSON, as etcd's gateway does: fields in the order of their numbers
/// under their proto names, defaults left out, 64-bit integers as strings, enums as names, bytes as
/// base64.
struct JSONMessageEncoder {
  let schema: JSONSchema

  /// Appends the object of the message whose C struct is at `message`.
  func message(_ type: Int, at message: UnsafeRawPointer, into writer: inout ByteWriter) {
    writer.append(byte: UInt8(ascii: "{"))
    var isFirst = true
    for field in schema.messages[type].fields where isPresent(field, message) {
      if !isFirst { writer.append(byte: UInt8(ascii: ",")) }
      isFirst = false
      writer.append(list: field.label)
      if field.isRepeated {
        array(field, message, into: &writer)
      } else {
        value(field, at: message + field.offset, into: &writer)
      }
    }
    writer.append(byte: UInt8(ascii: "}"))
  }

  private func isPresent(_ field: JSONSchema.Field, _ message: UnsafeRawPointer) -> Bool {
    let place = message + field.offset
    if field.isRepeated { return count(field, message) > 0 }
    if field.oneof != nil {
      return (message + field.quantifierOffset).load(as: UInt32.self) == UInt32(field.number)
    }
    switch field.kind {
    case .int64, .uint64: return place.load(as: UInt64.self) != 0
    case .string, .bytes: return place.load(as: Int.self) != 0
    case .message: return place.load(as: UnsafeRawPointer?.self) != nil
    case .int32, .uint32, .bool, .enum: return place.load(as: UInt32.self) != 0
    }
  }

  private func count(_ field: JSONSchema.Field, _ message: UnsafeRawPointer) -> Int {
    (message + field.quantifierOffset).load(as: Int.self)
  }

  private func array(
    _ field: JSONSchema.Field,
    _ message: UnsafeRawPointer,
    into writer: inout ByteWriter
  ) {
    writer.append(byte: UInt8(ascii: "["))
    if let elements = (message + field.offset).load(as: UnsafeRawPointer?.self) {
      for index in 0..<count(field, message) {
        if index > 0 { writer.append(byte: UInt8(ascii: ",")) }
        value(field, at: elements + index * Self.stride(field.kind), into: &writer)
      }
    }
    writer.append(byte: UInt8(ascii: "]"))
  }

  /// The size of an element in a repeated field's array.
  private static func stride(_ kind: JSONSchema.Kind) -> Int {
    switch kind {
    case .int32, .uint32, .bool, .enum: 4
    case .int64, .uint64, .message: 8
    // These are a length and a pointer.
    case .string, .bytes: 16
    }
  }

  private func value(
    _ field: JSONSchema.Field,
    at place: UnsafeRawPointer,
    into writer: inout ByteWriter
  ) {
    switch field.kind {
    case .int32, .uint32, .bool, .enum:
      writer.append(number: UInt64(place.load(as: UInt32.self)), field.kind)
    case .int64, .uint64:
      writer.append(number: place.load(as: UInt64.self), field.kind)
    case .string:
      writer.append(quoted: Self.content(at: place))
    case .bytes:
      writer.append(quotedBase64: Self.content(at: place))
    case .message(let type):
      if let message = place.load(as: UnsafeRawPointer?.self) {
        self.message(type, at: message, into: &writer)
      } else {
        // Decoding never makes such a field. If there were one, it would mean an empty message.
        writer.append(text: "{}")
      }
    }
  }

  /// The content of a string or bytes field.
  private static func content(at place: UnsafeRawPointer) -> UnsafeRawBufferPointer {
    let length = place.load(as: Int.self)
    let start = (place + MemoryLayout<Int>.size).load(as: UnsafeRawPointer?.self)
    return UnsafeRawBufferPointer(start: length > 0 ? start : nil, count: start == nil ? 0 : length)
  }
}

extension ByteWriter {
  /// Appends a number of this kind, whose value is in the lowest bits of `bits`.
  mutating func append(number bits: UInt64, _ kind: JSONSchema.Kind) {
    switch kind {
    case .int32: append(decimal: Int32(truncatingIfNeeded: bits))
    case .uint32: append(decimal: UInt32(truncatingIfNeeded: bits))
    case .int64:
      append(byte: UInt8(ascii: "\""))
      append(decimal: Int64(bitPattern: bits))
      append(byte: UInt8(ascii: "\""))
    case .uint64:
      append(byte: UInt8(ascii: "\""))
      append(decimal: bits)
      append(byte: UInt8(ascii: "\""))
    case .bool:
      append(text: bits != 0 ? "true" : "false")
    case .enum(let names):
      let number = Int32(truncatingIfNeeded: bits)
      if let name = names.names[number] {
        append(quoted: name)
      } else {
        append(decimal: number)
      }
    case .string, .bytes, .message:
      preconditionFailure("\(kind.text) is not a number")
    }
  }
}
