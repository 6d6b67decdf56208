import MartletBase

/// The encoding of `grpc-message`: printable ASCII as it is, every other byte and `%` as `%XX`.
package enum PercentCoding {
  /// The encoded form of `text`. `isPlain` selects the bytes that are not escaped.
  package static func encode(
    _ text: String,
    isPlain: (UInt8) -> Bool = { $0 >= 0x20 && $0 <= 0x7E && $0 != UInt8(ascii: "%") }
  ) -> String {
    var encoded: String = encode(bytes: text.utf8, isPlain: isPlain)
    // HTTP/2 forbids spaces at the ends of a header's value.
    if encoded.first == " " { encoded = "%20" + encoded.dropFirst() }
    if encoded.last == " " { encoded = encoded.dropLast() + "%20" }
    return encoded
  }

  package static func encode(bytes: some Collection<UInt8>, isPlain: (UInt8) -> Bool) -> String {
    var writer = ByteWriter(capacity: bytes.count + 16)
    for byte in bytes {
      if isPlain(byte) {
        writer.append(byte: byte)
      } else {
        writer.append(byte: percent)
        writer.append(byte: hexDigit(byte >> 4))
        writer.append(byte: hexDigit(byte & 15))
      }
    }
    return String(decoding: writer.bytes, as: UTF8.self)
  }

  /// The text that `bytes` encode. A `%` without two hex digits stands for itself, and bytes that
  /// are not UTF-8 become replacement characters: a peer's error text is never an error itself.
  package static func decode(_ bytes: UnsafeRawBufferPointer) -> String {
    var plain: [UInt8] = []
    plain.reserveCapacity(bytes.count)
    var index = 0
    while index < bytes.count {
      if bytes[index] == percent, index + 2 < bytes.count,
        let high = hexValue(bytes[index + 1]), let low = hexValue(bytes[index + 2])
      {
        plain.append(high << 4 | low)
        index += 3
      } else {
        plain.append(bytes[index])
        index += 1
      }
    }
    return String(decoding: plain, as: UTF8.self)
  }

  /// The text that `text` encodes, by the same rules.
  package static func decode(_ text: String) -> String {
    guard text.utf8.contains(percent) else { return text }
    var text = text
    return text.withUTF8 { decode(UnsafeRawBufferPointer($0)) }
  }

  /// Whether two hex digits follow each `%`.
  package static func isWellFormed(_ text: Substring.UTF8View) -> Bool {
    var rest = text[...]
    while let escape = rest.firstIndex(of: percent) {
      let digits = rest[escape...].dropFirst().prefix(2)
      guard digits.count == 2, digits.allSatisfy({ hexValue($0) != nil }) else { return false }
      rest = rest[digits.endIndex...]
    }
    return true
  }

  private static let percent = UInt8(ascii: "%")

  private static func hexDigit(_ value: UInt8) -> UInt8 {
    value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "A") + value - 10
  }

  package static func hexValue(_ digit: UInt8) -> UInt8? {
    switch digit {
    case UInt8(ascii: "0")...UInt8(ascii: "9"): digit - UInt8(ascii: "0")
    case UInt8(ascii: "A")...UInt8(ascii: "F"): digit - UInt8(ascii: "A") + 10
    case UInt8(ascii: "a")...UInt8(ascii: "f"): digit - UInt8(ascii: "a") + 10
    default: nil
    }
  }
}
