/// The percent-encoding of RFC 3986, for any bytes. Foundation's works only on UTF-8, but keys and user names need not be text.
@usableFromInline
package enum PercentCoding {
  /// Encodes all but the unreserved characters and `marks`.
  package static func encode(_ bytes: some Collection<UInt8>, keeping marks: String = "") -> String
  {
    encode(bytes) { byte in
      switch Unicode.Scalar(byte) {
      case "a"..."z", "A"..."Z", "0"..."9", "-", ".", "_", "~": true
      default: marks.utf8.contains(byte)
      }
    }
  }

  /// Encodes the bytes that are not plain, with uppercase digits, as AWS Signature Version 4 requires.
  @inlinable
  package static func encode(_ bytes: some Collection<UInt8>, isPlain: (UInt8) -> Bool) -> String {
    var encoded: [UInt8] = []
    encoded.reserveCapacity(bytes.count)
    for byte in bytes {
      if isPlain(byte) {
        encoded.append(byte)
      } else {
        encoded.append(UInt8(ascii: "%"))
        encoded.append(Hex.digit(byte >> 4, isUppercase: true))
        encoded.append(Hex.digit(byte & 15, isUppercase: true))
      }
    }
    return String(decoding: encoded, as: UTF8.self)
  }

  /// A `%` without two hexadecimal digits stands for itself. In a form, `+` stands for a space.
  @inlinable
  package static func decode(_ text: some Collection<UInt8>, isForm: Bool = false) -> [UInt8] {
    guard text.contains(where: { $0 == UInt8(ascii: "%") || $0 == UInt8(ascii: "+") }) else {
      return Array(text)
    }
    var bytes: [UInt8] = []
    bytes.reserveCapacity(text.count)
    var rest = text[...]
    while let byte = rest.popFirst() {
      if byte == UInt8(ascii: "%"), let escaped = leadingByte(of: rest) {
        bytes.append(escaped)
        rest = rest.dropFirst(2)
      } else {
        bytes.append(isForm && byte == UInt8(ascii: "+") ? UInt8(ascii: " ") : byte)
      }
    }
    return bytes
  }

  /// Bytes that are not UTF-8 become replacement characters.
  package static func decode(text: String) -> String {
    guard text.utf8.contains(UInt8(ascii: "%")) else { return text }
    return String(decoding: decode(text.utf8), as: UTF8.self)
  }

  /// The first `%` without two hexadecimal digits, and the two bytes after it; nil if there is none.
  @inlinable
  package static func invalidEscape(in text: some Collection<UInt8>) -> String? {
    var rest = text[...]
    while let start = rest.firstIndex(of: UInt8(ascii: "%")) {
      rest = rest[start...].dropFirst()
      if leadingByte(of: rest) == nil {
        return String(decoding: text[start...].prefix(3), as: UTF8.self)
      }
    }
    return nil
  }

  /// The value of the two hexadecimal digits with which `text` begins.
  @inlinable
  static func leadingByte(of text: some Collection<UInt8>) -> UInt8? {
    guard let high = text.first.flatMap(Hex.value),
      let low = text.dropFirst().first.flatMap(Hex.value)
    else { return nil }
    return high << 4 | low
  }
}
