import MartletBase
import MartletJSON
import MartletProto

/// Why a JSON value is not a message of its type, and where; etcd's text, followed by the expected form.
struct JSONMismatch: Error, CustomStringConvertible {
  let description: String
}

/// Converts one JSON value, of which there is a `JSONTape`, to protobuf bytes.
///
/// It follows proto3's JSON mapping: a field has either of its names, an integer is a number or a string,
/// also as `1.0` or `1e0`, an enum is a name or a number, bytes are base64, and null stands for the default.
/// When a name occurs twice, or two fields of one oneof do, the last one counts. Unknown fields are ignored,
/// unless `isStrict`. An unknown name of an enum value is an error, because the default would have another meaning.
struct JSONMessageDecoder {
  let text: UnsafeRawBufferPointer
  let rows: ContiguousArray<JSONTape.Row>
  let schema: JSONSchema
  let isStrict: Bool

  /// How much of an invalid value an error text quotes, in bytes.
  private static let quotedBytesMax = 64

  private func text(_ row: JSONTape.Row) -> UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(rebasing: text[row.range])
  }

  /// The position of a row's value in the text, as `line 1:5`, and the beginning of the value.
  private func source(_ index: Int) -> (position: String, text: String) {
    let row = rows[index]
    let isString = row.kind == .plainString || row.kind == .escapedString
    let start = Int(row.start) - (isString ? 1 : 0)
    let end: Int =
      switch row.kind {
      case .object, .array: start + 1
      case .plainString, .escapedString: Int(row.end) + 1
      default: Int(row.end)
      }
    let before = text[..<start]
    let line = before.count { $0 == UInt8(ascii: "\n") } + 1
    let lineStart = before.lastIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
    // Columns are counted in characters, not in bytes.
    let column = text[lineStart..<start].count { $0 & 0xC0 != 0x80 } + 1
    let shown = text[start..<min(end, start + Self.quotedBytesMax)]
    let more = end - start > Self.quotedBytesMax ? "..." : ""
    return ("line \(line):\(column)", String(decoding: shown, as: UTF8.self) + more)
  }

  /// The error for a value where an object or an array is expected, and the value is not one.
  private func unexpected(_ index: Int, expected: String) -> JSONMismatch {
    let (position, text) = source(index)
    return JSONMismatch(
      description:
        "proto: syntax error (\(position)): unexpected token \(text); expected \(expected)"
    )
  }

  /// The error for a value that a field of this type cannot have.
  private func invalid(_ field: JSONSchema.Field, _ index: Int) -> JSONMismatch {
    let (position, text) = source(index)
    return JSONMismatch(
      description:
        "proto: (\(position)): invalid value for \(field.kind.text) field \(field.jsonName): \(text); expected \(field.kind.form)"
    )
  }

  /// Appends the fields of the message whose object is at `index`.
  func message(
    _ type: Int,
    at index: Int,
    into writer: inout ByteWriter
  ) throws(JSONMismatch) {
    guard rows[index].kind == .object else { throw unexpected(index, expected: "an object") }
    let fields = schema.messages[type].fields
    let chosen = try chooseValues(type, index)
    for (position, field) in fields.enumerated() where chosen[position] != 0 {
      try self.field(field, at: chosen[position], into: &writer)
    }
  }

  /// The row of each field's value; 0 for fields that have none.
  private func chooseValues(_ type: Int, _ index: Int) throws(JSONMismatch) -> ContiguousArray<Int>
  {
    let message = schema.messages[type]
    var chosen = ContiguousArray(repeating: 0, count: message.fields.count)
    let end = Int(rows[index].next)
    var key = index + 1
    while key < end {
      let value = key + 1
      let name =
        rows[key].kind == .escapedString
        ? unescaped(text(rows[key])) : String(decoding: text(rows[key]), as: UTF8.self)
      if let position = message.byName[name] {
        let isNull = rows[value].kind == .null
        chosen[position] = isNull ? 0 : value
        if let oneof = message.fields[position].oneof, !isNull {
          for (other, field) in message.fields.enumerated()
          where field.oneof == oneof && other != position {
            chosen[other] = 0
          }
        }
      } else if isStrict {
        let (position, text) = source(key)
        let names = message.fields.map(\.name).joined(separator: ", ")
        let expected = names.isEmpty ? "an empty object" : "one of \(names)"
        throw JSONMismatch(
          description: "proto: (\(position)): unknown field \(text); expected \(expected)"
        )
      }
      key = Int(rows[value].next)
    }
    return chosen
  }

  private func field(
    _ field: JSONSchema.Field,
    at index: Int,
    into writer: inout ByteWriter
  ) throws(JSONMismatch) {
    guard field.isRepeated else {
      return try value(field, at: index, isExplicit: field.oneof != nil, into: &writer)
    }
    guard rows[index].kind == .array else {
      throw unexpected(index, expected: "an array for field \(field.jsonName)")
    }
    let end = Int(rows[index].next)
    let start = writer.count
    var element = index + 1
    while element < end {
      if field.kind.isNumber {
        writer.append(varint: try varint(field, at: element))
      } else {
        try value(field, at: element, isExplicit: true, into: &writer)
      }
      element = Int(rows[element].next)
    }
    // Numbers are packed into one field.
    if field.kind.isNumber, writer.count > start { writer.closeField(field.number, since: start) }
  }

  /// Appends one value with its tag. The default value is left out unless `isExplicit`.
  private func value(
    _ field: JSONSchema.Field,
    at index: Int,
    isExplicit: Bool,
    into writer: inout ByteWriter
  ) throws(JSONMismatch) {
    switch field.kind {
    case .message(let type):
      guard rows[index].kind == .object else {
        throw unexpected(index, expected: "an object for field \(field.jsonName)")
      }
      let start = writer.count
      try message(type, at: index, into: &writer)
      writer.closeField(field.number, since: start)
    case .string:
      let row = rows[index]
      guard row.kind == .plainString || row.kind == .escapedString else {
        throw invalid(field, index)
      }
      let string = unescaped(text(row))
      guard isExplicit || !string.isEmpty else { return }
      let start = writer.count
      writer.append(list: Array(string.utf8))
      writer.closeField(field.number, since: start)
    case .bytes:
      let start = writer.count
      guard bytes(at: index, into: &writer) else { throw invalid(field, index) }
      if isExplicit || writer.count > start { writer.closeField(field.number, since: start) }
    default:
      let number: UInt64 = try varint(field, at: index)
      guard isExplicit || number != 0 else { return }
      writer.append(varint: UInt64(field.number << 3))
      writer.append(varint: number)
    }
  }

  /// Appends the bytes of a base64 string. Returns false when the value is not one; then the appended bytes
  /// are meaningless.
  private func bytes(at index: Int, into writer: inout ByteWriter) -> Bool {
    let row = rows[index]
    switch row.kind {
    case .plainString:
      return Base64.decode(text(row), into: &writer)
    case .escapedString:
      var content = unescaped(text(row))
      return content.withUTF8 {
        Base64.decode(UnsafeRawBufferPointer($0), into: &writer)
      }
    default:
      return false
    }
  }

  /// The value of a number, Boolean or enum field, as a varint.
  private func varint(_ field: JSONSchema.Field, at index: Int) throws(JSONMismatch) -> UInt64 {
    let row = rows[index]
    let number: UInt64?
    switch field.kind {
    case .bool:
      switch row.kind {
      case .true: number = 1
      case .false: number = 0
      default: number = nil
      }
    case .enum(let names):
      if row.kind == .plainString || row.kind == .escapedString {
        number = names.numbers[unescaped(text(row))].map(Self.varint)
      } else {
        number = integer(row, Int32.self).map(Self.varint)
      }
    case .int32: number = integer(row, Int32.self).map(Self.varint)
    case .uint32: number = integer(row, UInt32.self).map(UInt64.init)
    case .uint64: number = integer(row, UInt64.self)
    default: number = integer(row, Int64.self).map { UInt64(bitPattern: $0) }
    }
    guard let number else { throw invalid(field, index) }
    return number
  }

  private static func varint(_ value: Int32) -> UInt64 {
    UInt64(bitPattern: Int64(value))
  }

  /// An integer, written as a number or a string; nil when the value is not one or does not fit.
  private func integer<Value: FixedWidthInteger>(_ row: JSONTape.Row, _: Value.Type) -> Value? {
    guard row.kind == .number || row.kind == .plainString else { return nil }
    return JSONInteger.value(of: text(row))
  }
}
