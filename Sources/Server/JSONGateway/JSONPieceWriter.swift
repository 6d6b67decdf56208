package import MartletBase
import MartletJSON
package import MartletProto

/// Converts an encoded message to JSON while the message arrives. The result is that of `JSONMessageEncoder`, but
/// neither the message nor its JSON has to be in memory as a whole.
///
/// The message must be as encoders write it: with the fields in the order of their numbers, and each one only
/// once unless it is repeated. Anything else is an error. Takes time linear in the message.
package struct JSONPieceWriter: Sendable {
  /// The next part of the message. Ends are counted from its beginning, in bytes.
  private enum Content {
    /// A field of the innermost message, or that message's end.
    case field
    case message(Int, end: Int)
    case bytes(end: Int)
    /// The packed numbers of a repeated field.
    case numbers(JSONSchema.Field, end: Int)
    /// A field that the type does not have.
    case unknown(end: Int)
  }

  /// A message whose opening brace has been written, but not yet the closing one.
  private struct Level {
    /// The index of the type in `JSONSchema.messages`.
    let type: Int
    let end: Int
    /// The index of the latest field among the type's fields; -1 before the first.
    var latest = -1
    /// The latest field is an array that may go on.
    var isInArray = false
  }

  private let schema = JSONSchema.all
  private var content: Content
  private var levels: [Level] = []
  /// The bytes that have arrived but cannot be converted without those that follow, such as half of a string.
  private var rest: [UInt8] = []
  /// Where `rest` begins in the message, in bytes.
  private var offset = 0

  /// `length` is the length of the message in bytes.
  package init(_ descriptor: MessageDescriptor, length: Int) {
    content = .message(schema.position(of: descriptor), end: length)
  }

  /// Whether all of the message has been written.
  package var isComplete: Bool {
    if case .field = content { levels.isEmpty } else { false }
  }

  /// Takes the next `part` of the message and appends all JSON that can be written by then to `writer`. Must
  /// not be called again after an error.
  package mutating func append(
    _ part: ArraySlice<UInt8>,
    to writer: inout ByteWriter
  ) throws(DecodeError) {
    var bytes = rest
    rest = []
    bytes.append(contentsOf: part)
    let used = try bytes.withUnsafeBufferPointer { bytes throws(DecodeError) in
      var input = WireInput(UnsafeRawBufferPointer(bytes), offset: offset)
      while try step(&input, &writer) {}
      return input.used
    }
    offset += used
    rest = Array(bytes[used...])
  }

  /// Returns false when more of the message has to arrive, or when it is complete.
  private mutating func step(
    _ input: inout WireInput,
    _ writer: inout ByteWriter
  ) throws(DecodeError) -> Bool {
    switch content {
    case .field:
      return try field(&input, &writer)
    case .message(let type, let end):
      writer.append(byte: UInt8(ascii: "{"))
      levels.append(Level(type: type, end: end))
    case .bytes(let end):
      // Base64 turns three bytes into four digits, so pieces of a multiple of three bytes fit together.
      let left = end - input.offset
      let count = left <= input.left ? left : input.left / 3 * 3
      Base64.append(input.take(count), to: &writer)
      guard count == left else { return false }
      writer.append(byte: UInt8(ascii: "\""))
    case .numbers(let field, let end):
      guard let bits = try input.varint() else { return false }
      writer.append(number: bits, field.kind)
      guard input.offset >= end else {
        writer.append(byte: UInt8(ascii: ","))
        return true
      }
      guard input.offset == end else { throw .malformed }
    case .unknown(let end):
      _ = input.take(min(end - input.offset, input.left))
      guard input.offset == end else { return false }
    }
    content = .field
    return true
  }

  private mutating func field(
    _ input: inout WireInput,
    _ writer: inout ByteWriter
  ) throws(DecodeError) -> Bool {
    guard let level = levels.last else { return false }
    guard input.offset < level.end else {
      guard input.offset == level.end else { throw .malformed }
      writer.append(text: level.isInArray ? "]}" : "}")
      levels.removeLast()
      return true
    }
    var ahead = input
    guard let tag = try ahead.varint(), let value = try ahead.value(ofType: tag & 7) else {
      return false
    }
    guard value.length <= level.end - ahead.offset else { throw .malformed }
    let end = ahead.offset + value.length
    if let index = try index(ofField: tag >> 3, level) {
      let field = schema.messages[level.type].fields[index]
      let isString = if case .string = field.kind { true } else { false }
      if isString, ahead.left < value.length { return false }
      try write(field, at: index, value, end: end, &ahead, &writer)
    } else if value.length > 0 {
      content = .unknown(end: end)
    }
    input = ahead
    return true
  }

  /// The index of the field with this number among the type's fields; nil when the type has none. Throws when
  /// the field is out of order.
  private func index(ofField number: UInt64, _ level: Level) throws(DecodeError) -> Int? {
    let fields = schema.messages[level.type].fields
    var index = max(level.latest, 0)
    while index < fields.count, fields[index].number < number { index += 1 }
    if index < fields.count, fields[index].number == number { return index }
    guard !fields.contains(where: { $0.number == number }) else { throw .malformed }
    return nil
  }

  /// Writes a single number or a string. Of any other value, writes only the beginning, and sets `content` to
  /// what follows.
  private mutating func write(
    _ field: JSONSchema.Field,
    at index: Int,
    _ value: WireInput.Value,
    end: Int,
    _ input: inout WireInput,
    _ writer: inout ByteWriter
  ) throws(DecodeError) {
    if field.kind.isNumber, value.isNumber {
      guard value.bits != 0 || field.isRepeated || field.oneof != nil else { return }
      try begin(field, at: index, &writer)
      return writer.append(number: value.bits, field.kind)
    }
    guard value.isDelimited else { throw .malformed }
    switch field.kind {
    case .message(let type):
      try begin(field, at: index, &writer)
      content = .message(type, end: end)
    case .string, .bytes:
      guard value.length > 0 || field.isRepeated || field.oneof != nil else { return }
      try begin(field, at: index, &writer)
      if case .string = field.kind { return writer.append(quoted: input.take(value.length)) }
      writer.append(byte: UInt8(ascii: "\""))
      content = .bytes(end: end)
    case .int32, .int64, .uint32, .uint64, .bool, .enum:
      guard field.isRepeated else { throw .malformed }
      guard value.length > 0 else { return }
      try begin(field, at: index, &writer)
      content = .numbers(field, end: end)
    }
  }

  /// Writes what precedes a value: the field's name, or a comma between two elements of an array.
  private mutating func begin(
    _ field: JSONSchema.Field,
    at index: Int,
    _ writer: inout ByteWriter
  ) throws(DecodeError) {
    let last = levels.count - 1
    let level = levels[last]
    guard level.latest != index else {
      guard field.isRepeated else { throw .malformed }
      return writer.append(byte: UInt8(ascii: ","))
    }
    if level.isInArray { writer.append(byte: UInt8(ascii: "]")) }
    if level.latest >= 0 { writer.append(byte: UInt8(ascii: ",")) }
    writer.append(list: field.label)
    if field.isRepeated { writer.append(byte: UInt8(ascii: "[")) }
    levels[last].latest = index
    levels[last].isInArray = field.isRepeated
  }
}
