import MartletBase
import MartletProto

/// Writes protobuf messages as YAML-like text: by name where the schema has the type, and by number otherwise.
///
/// A byte is examined a constant number of times at each level of nesting, and the levels are limited.
struct MessageText {
  private let schema: ProtoSchema
  var lines = TextLines()

  /// A line's beginning: a name with its colon, or the dash of a list item.
  typealias Label = [UInt8]

  /// Every level adds two columns. Messages that lie deeper are written as bytes.
  private static let indentMax = 2 * 48
  private static let item = Array("-".utf8)

  init(_ schema: ProtoSchema) {
    self.schema = schema
  }

  static func label(_ name: String) -> Label { Array("\(name):".utf8) }

  /// Writes the fields of a well-formed message in their stored order. Fields without a name repeat their number
  /// instead of forming a list, so that a second element does not change the lines of the first.
  mutating func fields(
    _ bytes: UnsafeRawBufferPointer,
    of type: ProtoSchema.MessageType?,
    indent: Int,
    omitsEmpty: Bool = false
  ) {
    var openList = 0
    for field in WireFields(bytes) {
      guard !lines.isTruncated else { return }
      guard let known = type?.fields[field.number], known.accepts(field.value) else {
        openList = 0
        untyped(field.value, Self.label("\(field.number)"), indent: indent)
        continue
      }
      guard known.isRepeated else {
        if omitsEmpty, Self.isUnset(field, known) { continue }
        openList = 0
        typed(field.value, known, Self.label(known.name), indent: indent)
        continue
      }
      if openList != field.number { lines.add(Self.label(known.name), indent: indent) }
      openList = field.number
      element(field, known, indent: indent)
    }
  }

  /// Kubernetes stores the unset fields of metadata too.
  private static func isUnset(_ field: WireScanner.Field, _ known: ProtoSchema.Field) -> Bool {
    field.content?.isEmpty ?? (field.varint == 0 && known.name == "generation")
  }

  // MARK: Fields of known type

  private mutating func element(_ field: WireScanner.Field, _ known: ProtoSchema.Field, indent: Int)
  {
    if let content = field.content {
      if known.type.isNumber { return packed(content, known, indent: indent) }
      if let type = schema.messages[known.typeName], type.isMapEntry,
        mapEntry(content, type, indent: indent + 2)
      {
        return
      }
    }
    typed(field.value, known, Self.item, indent: indent)
  }

  /// Returns false, without writing, if the bytes are not an entry of this type.
  private mutating func mapEntry(
    _ bytes: UnsafeRawBufferPointer,
    _ type: ProtoSchema.MessageType,
    indent: Int
  ) -> Bool {
    let parts = WireFields(bytes)
    guard let keyType = type.fields[1], let valueType = type.fields[2], parts.areLimited(to: 1...2),
      WireFields.isMessage(bytes, where: { type.fields[$0.number]?.accepts($0.value) == true })
    else { return false }
    let key = parts.first { $0.number == 1 }
    let name: [UInt8] =
      keyType.type.isNumber
      ? Array(number(key?.value.bits ?? 0, keyType).utf8)
      : ScalarText.key(key?.content.map { Array($0.prefix(TextLines.bytesMax)) } ?? [])
    let label = name + [UInt8(ascii: ":")]
    if let value = parts.first(where: { $0.number == 2 }) {
      typed(value.value, valueType, label, indent: indent)
    } else {
      scalar(valueType.type.isNumber ? number(0, valueType) : "\"\"", label, indent: indent)
    }
    return true
  }

  private mutating func packed(
    _ bytes: UnsafeRawBufferPointer,
    _ known: ProtoSchema.Field,
    indent: Int
  ) {
    var start = 0
    while start < bytes.count, !lines.isTruncated {
      let rest = bytes[start...]
      var bits: UInt64?
      if let width = known.type.width {
        if width <= rest.count {
          bits = rest.prefix(width).reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        }
        start += width
      } else {
        bits = Varint.read(bytes, at: &start)
      }
      guard let bits else {
        return binary(UnsafeRawBufferPointer(rebasing: rest), Self.item, indent: indent)
      }
      scalar(number(bits, known), Self.item, indent: indent)
    }
  }

  private mutating func typed(
    _ value: WireScanner.Value,
    _ known: ProtoSchema.Field,
    _ label: Label,
    indent: Int
  ) {
    guard case .content(let content) = value else {
      return scalar(number(value.bits ?? 0, known), label, indent: indent)
    }
    if known.type == .string { return declaredString(content, label, indent: indent) }
    guard known.type == .message, WireFields.isMessage(content) else {
      return string(content, label, indent: indent)
    }
    if let form = ProtoSchema.scalarForms[known.typeName],
      scalarForm(form, content, label, indent: indent)
    {
      return
    }
    message(content, known.typeName, label, indent: indent)
  }

  private func number(_ bits: UInt64, _ known: ProtoSchema.Field) -> String {
    let names = known.type == .enumeration ? schema.enums[known.typeName] : nil
    return names?[Int32(truncatingIfNeeded: bits)] ?? ScalarText.number(bits, as: known.type)
  }

  /// Returns false, without writing, if the message has fields that the form would hide.
  private mutating func scalarForm(
    _ form: ProtoSchema.ScalarForm,
    _ bytes: UnsafeRawBufferPointer,
    _ label: Label,
    indent: Int
  ) -> Bool {
    let parts = WireFields(bytes)
    switch form {
    case .time:
      guard let time = bytes.isEmpty ? "null" : ScalarText.time(parts, within: ScalarText.allTimes)
      else { return false }
      scalar(time, label, indent: indent)
    case .wrappedText:
      guard parts.areLimited(to: 1...1), let text = parts.content(1) else { return false }
      declaredString(text, label, indent: indent)
    case .intOrString:
      guard parts.areLimited(to: 1...3), let integer = parts.varint(2), let text = parts.content(3)
      else { return false }
      switch parts.varint(1) {
      case 0 where text.isEmpty:
        scalar(ScalarText.number(integer, as: .int32), label, indent: indent)
      case 1 where integer == 0: declaredString(text, label, indent: indent)
      default: return false
      }
    }
    return true
  }

  // MARK: Fields of unknown type

  private mutating func untyped(_ value: WireScanner.Value, _ label: Label, indent: Int) {
    switch value {
    case .varint(let bits): scalar("\(Int64(bitPattern: bits))", label, indent: indent)
    case .fixed64(let bits): scalar("0x\(String(bits, radix: 16))", label, indent: indent)
    case .fixed32(let bits): scalar("0x\(String(bits, radix: 16))", label, indent: indent)
    case .content(let content):
      if !UntypedContent.isMessage(content) {
        string(content, label, indent: indent)
      } else if let time = UntypedContent.time(content) {
        scalar(time, label, indent: indent)
      } else {
        message(content, "", label, indent: indent)
      }
    }
  }

  // MARK: Lines

  private mutating func message(
    _ bytes: UnsafeRawBufferPointer,
    _ typeName: String,
    _ label: Label,
    indent: Int
  ) {
    guard indent < Self.indentMax else { return binary(bytes, label, indent: indent) }
    let isItem = label == Self.item
    if isItem { lines.beginsItem = true } else { lines.add(label, indent: indent) }
    let countBefore = lines.count
    let omitsEmpty = typeName.hasPrefix(ProtoSchema.metaPackage)
    fields(bytes, of: schema.messages[typeName], indent: indent + 2, omitsEmpty: omitsEmpty)
    guard lines.count == countBefore else { return }
    if isItem { lines.add("{}", indent: indent + 2) } else { lines.extendLastLine(" {}") }
  }

  /// Writes a field whose type is `string`. Unlike in other fields, control characters do not make it binary.
  mutating func declaredString(_ content: UnsafeRawBufferPointer, _ label: Label, indent: Int) {
    guard content.count < TextLines.bytesMax, !UntypedContent.isText(content),
      String(validating: content, as: UTF8.self) != nil
    else { return string(content, label, indent: indent) }
    scalar(KeyText.quoted(Array(content)), label, indent: indent)
  }

  /// Writes text on one line, or as a block whose lines are all indented below the label. Other bytes are base64.
  mutating func string(_ content: UnsafeRawBufferPointer, _ label: Label, indent: Int) {
    guard content.count < TextLines.bytesMax else { return lines.truncate() }
    guard UntypedContent.isText(content) else { return binary(content, label, indent: indent) }
    let bytes = Array(content)
    let lineEnd = UInt8(ascii: "\n")
    guard bytes.dropLast().contains(lineEnd), Self.isPrintableBlock(bytes) else {
      return lines.add(label + [UInt8(ascii: " ")] + ScalarText.string(bytes), indent: indent)
    }
    let hasFinalLineEnd = bytes.last == lineEnd
    scalar(hasFinalLineEnd ? "|" : "|-", label, indent: indent)
    let parts = bytes.dropLast(hasFinalLineEnd ? 1 : 0)
      .split(separator: lineEnd, maxSplits: TextLines.countMax, omittingEmptySubsequences: false)
    for part in parts { lines.add(Array(part), indent: indent + 2) }
  }

  private static func isPrintableBlock(_ bytes: [UInt8]) -> Bool {
    KeyText.isPlain(bytes.map { $0 == 0x09 || $0 == 0x0a || $0 == 0x22 ? 0x20 : $0 })
  }

  mutating func binary(_ content: UnsafeRawBufferPointer, _ label: Label, indent: Int) {
    guard content.count < TextLines.bytesMax else { return lines.truncate() }
    lines.add(label + [UInt8(ascii: " ")] + ScalarText.binary(Array(content)), indent: indent)
  }

  private mutating func scalar(_ text: String, _ label: Label, indent: Int) {
    lines.add(label + Array(" \(text)".utf8), indent: indent)
  }
}

extension WireScanner.Value {
  /// The value of a varint or a fixed-width field.
  fileprivate var bits: UInt64? {
    switch self {
    case .varint(let bits), .fixed64(let bits): bits
    case .fixed32(let bits): UInt64(bits)
    case .content: nil
    }
  }
}
