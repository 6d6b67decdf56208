/// Pieces of JSON.
extension ByteWriter {
  package mutating func append(text: StaticString) {
    append(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
  }

  package mutating func append(decimal value: some FixedWidthInteger) {
    guard value >= 0 else {
      append(byte: UInt8(ascii: "-"))
      return append(magnitude: UInt64(value.magnitude))
    }
    append(magnitude: UInt64(value))
  }

  private mutating func append(magnitude value: UInt64) {
    var rest = value
    var length = 1
    while rest >= 10 {
      rest /= 10
      length += 1
    }
    let target = reserve(length)
    rest = value
    for index in stride(from: length - 1, through: 0, by: -1) {
      target.storeBytes(
        of: UInt8(ascii: "0") + UInt8(rest % 10),
        toByteOffset: index,
        as: UInt8.self
      )
      rest /= 10
    }
    advance(by: length)
  }

  /// Appends a string in quotes as Go's encoder does: what a browser could take for markup is escaped, and
  /// bytes that are not UTF-8 are replaced.
  package mutating func append(quoted bytes: UnsafeRawBufferPointer) {
    append(byte: UInt8(ascii: "\""))
    var plain = 0
    var index = 0
    while index < bytes.count {
      let byte = bytes[index]
      if byte < 0x80 {
        if !Self.needsEscape(byte) {
          index += 1
          continue
        }
        append(UnsafeRawBufferPointer(rebasing: bytes[plain..<index]))
        append(escape: byte)
        index += 1
        plain = index
        continue
      }
      let length = Self.sequenceLength(UnsafeRawBufferPointer(rebasing: bytes[index...]))
      let isSeparator =
        length == 3 && byte == 0xE2 && bytes[index + 1] == 0x80 && bytes[index + 2] & 0xFE == 0xA8
      if length > 0, !isSeparator {
        index += length
        continue
      }
      append(UnsafeRawBufferPointer(rebasing: bytes[plain..<index]))
      if isSeparator {
        append(text: bytes[index + 2] == 0xA8 ? #"\u2028"# : #"\u2029"#)
      } else {
        append(text: #"\ufffd"#)
      }
      index += max(length, 1)
      plain = index
    }
    append(UnsafeRawBufferPointer(rebasing: bytes[plain..<index]))
    append(byte: UInt8(ascii: "\""))
  }

  package mutating func append(quoted bytes: [UInt8]) {
    bytes.withUnsafeBytes { append(quoted: $0) }
  }

  package mutating func append(quoted text: String) {
    var text = text
    text.withUTF8 { append(quoted: UnsafeRawBufferPointer($0)) }
  }

  @inline(__always)
  private static func needsEscape(_ byte: UInt8) -> Bool {
    switch byte {
    case 0..<0x20, UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "<"), UInt8(ascii: ">"),
      UInt8(ascii: "&"):
      true
    default: false
    }
  }

  private mutating func append(escape byte: UInt8) {
    switch byte {
    case UInt8(ascii: "\""): append(text: #"\""#)
    case UInt8(ascii: "\\"): append(text: #"\\"#)
    case UInt8(ascii: "\n"): append(text: #"\n"#)
    case UInt8(ascii: "\r"): append(text: #"\r"#)
    case UInt8(ascii: "\t"): append(text: #"\t"#)
    default:
      append(text: #"\u00"#)
      append(byte: Self.hexDigit(byte >> 4))
      append(byte: Self.hexDigit(byte & 15))
    }
  }

  private static func hexDigit(_ value: UInt8) -> UInt8 {
    value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "a") + value - 10
  }

  /// How long the UTF-8 sequence is that `bytes` begins with; 0 when it is none.
  private static func sequenceLength(_ bytes: UnsafeRawBufferPointer) -> Int {
    var iterator = bytes.prefix(4).makeIterator()
    var decoder = Unicode.UTF8()
    guard case .scalarValue(let scalar) = decoder.decode(&iterator) else { return 0 }
    return scalar.utf8.count
  }
}
