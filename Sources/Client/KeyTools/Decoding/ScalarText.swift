import MartletBase
import MartletProto

/// Writes the scalars of a decoded message. Every result is one printable line.
enum ScalarText {
  /// A string, quoted if it is not printable or could be mistaken for something else.
  static func string(_ bytes: [UInt8]) -> [UInt8] {
    let space = UInt8(ascii: " ")
    guard let first = bytes.first, first != space, bytes.last != space,
      !indicators.contains(first), !isReserved(bytes), KeyText.isPlain(bytes)
    else { return Array(KeyText.quoted(bytes).utf8) }
    return bytes
  }

  private static let indicators = Array("|!#".utf8)
  private static let reservedWords = ["true", "false", "null", "{}"].map { Array($0.utf8) }

  private static func isReserved(_ bytes: [UInt8]) -> Bool {
    let digits = bytes.dropFirst(bytes.first == UInt8(ascii: "-") ? 1 : 0)
    return digits.allSatisfy { $0 >= 0x30 && $0 <= 0x39 } || reservedWords.contains(bytes)
  }

  /// The key of a map entry.
  static func key(_ bytes: [UInt8]) -> [UInt8] {
    let isPlain = bytes.allSatisfy { isNameByte($0) || $0 == 0x2d || $0 == 0x2f }
    return isPlain && !bytes.isEmpty ? bytes : Array(KeyText.quoted(bytes).utf8)
  }

  /// Whether the byte is an ASCII letter, a digit, an underscore or a dot.
  static func isNameByte(_ byte: UInt8) -> Bool {
    (byte | 0x20 >= 0x61 && byte | 0x20 <= 0x7a) || (byte >= 0x30 && byte <= 0x39)
      || byte == 0x5f || byte == 0x2e
  }

  static func binary(_ bytes: [UInt8]) -> [UInt8] { Array("!!binary \(Base64.encode(bytes))".utf8) }

  /// The bits of a varint or a fixed-width field as a number of this type.
  static func number(_ bits: UInt64, as type: ProtoSchema.FieldType) -> String {
    switch type {
    case .double: "\(Double(bitPattern: bits))"
    case .float: "\(Float(bitPattern: UInt32(truncatingIfNeeded: bits)))"
    case .bool where bits <= 1: "\(bits == 1)"
    case .uint64, .uint32, .fixed64, .fixed32: "\(bits)"
    case .int32, .sfixed32: "\(Int32(truncatingIfNeeded: bits))"
    case .sint32, .sint64: "\(Int64(bits >> 1) ^ -Int64(bits & 1))"
    default: "\(Int64(bitPattern: bits))"
    }
  }

  /// The years 1970 to 9999, in seconds.
  static let allTimes: ClosedRange<UInt64> = 0...253_402_300_799

  /// A message of seconds and nanoseconds in the format of RFC 3339; nil if it has other fields or is out of range.
  static func time(_ fields: WireFields, within range: ClosedRange<UInt64>) -> String? {
    guard fields.areLimited(to: 1...2), fields.allSatisfy({ $0.varint != nil }),
      let seconds = fields.varint(1), range.contains(seconds)
    else { return nil }
    let nanoseconds = fields.varint(2) ?? 0
    guard nanoseconds < 1_000_000_000 else { return nil }
    let whole = Timestamp(milliseconds: Int64(seconds) * 1000).description.dropLast(".000Z".count)
    guard nanoseconds > 0 else { return "\(whole)Z" }
    let fraction = String(1_000_000_000 + nanoseconds).dropFirst()
    return "\(whole).\(fraction.dropLast(nanoseconds % 1000 == 0 ? 3 : 0))Z"
  }
}
