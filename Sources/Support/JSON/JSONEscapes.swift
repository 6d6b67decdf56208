package import MartletBase

/// The characters that are escaped in a string, in addition to those below U+0020.
package struct JSONEscapes: OptionSet, Sendable {
  package let rawValue: UInt8

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  /// `"` and `\`. Implied within quotes.
  package static var quotes: Self { Self(rawValue: 1) }
  /// `<`, `>` and `&`, which a browser could take for HTML.
  package static var markup: Self { Self(rawValue: 2) }
  /// U+2028 and U+2029.
  package static var lineSeparators: Self { Self(rawValue: 4) }
  /// U+007F to U+009F, which terminals interpret.
  package static var terminalControls: Self { Self(rawValue: 8) }
  /// U+FEFF, U+FFFE and U+FFFF, which YAML does not allow.
  package static var byteOrderMarks: Self { Self(rawValue: 16) }
  /// Writes `\u000d` instead of `\r`.
  package static var numericReturn: Self { Self(rawValue: 32) }
  /// Writes `\u000d`, `\u000a` and `\u0009` instead of `\r`, `\n` and `\t`.
  package static var numericWhiteSpace: Self { Self(rawValue: 32 | 64) }

  /// As Go's encoder, which etcd's HTTP APIs, its files and etcdctl use.
  package static var go: Self { [.markup, .lineSeparators] }
  /// For log lines.
  package static var log: Self { [.lineSeparators, .terminalControls] }
  /// For output that people read. It is also valid YAML.
  package static var readable: Self { [.log, .byteOrderMarks] }

  @inline(__always)
  package func applies(to scalar: Unicode.Scalar) -> Bool {
    switch scalar.value {
    case 0..<0x20: true
    case 0x22, 0x5C: contains(.quotes)
    case 0x26, 0x3C, 0x3E: contains(.markup)
    case 0x7F..<0xA0: contains(.terminalControls)
    case 0x2028, 0x2029: contains(.lineSeparators)
    case 0xFEFF, 0xFFFE, 0xFFFF: contains(.byteOrderMarks)
    default: false
    }
  }
}

/// JSON strings.
extension ByteWriter {
  package mutating func append(quoted bytes: UnsafeRawBufferPointer, _ escapes: JSONEscapes = .go) {
    append(byte: UInt8(ascii: "\""))
    append(escaped: bytes, escapes.union(.quotes))
    append(byte: UInt8(ascii: "\""))
  }

  package mutating func append(quoted bytes: [UInt8]) {
    bytes.withUnsafeBytes { append(quoted: $0) }
  }

  package mutating func append(quoted text: String, _ escapes: JSONEscapes = .go) {
    var text = text
    text.withUTF8 { append(quoted: UnsafeRawBufferPointer($0), escapes) }
  }

  package mutating func append(quotedBase64 bytes: UnsafeRawBufferPointer) {
    append(byte: UInt8(ascii: "\""))
    Base64.append(bytes, to: &self)
    append(byte: UInt8(ascii: "\""))
  }

  /// Appends text without quotes around it. Each byte that is not part of valid UTF-8 becomes `\ufffd`.
  package mutating func append(escaped bytes: UnsafeRawBufferPointer, _ escapes: JSONEscapes) {
    var plain = 0
    var index = 0
    while index < bytes.count {
      let byte = bytes[index]
      if byte < 0x80, !escapes.applies(to: Unicode.Scalar(byte)) {
        index += 1
        continue
      }
      let scalar = byte < 0x80 ? Unicode.Scalar(byte) : Self.firstScalar(bytes[index...])
      let end = index + (scalar?.utf8.count ?? 1)
      if scalar.map(escapes.applies) ?? true {
        append(UnsafeRawBufferPointer(rebasing: bytes[plain..<index]))
        append(escape: scalar ?? "\u{FFFD}", escapes)
        plain = end
      }
      index = end
    }
    append(UnsafeRawBufferPointer(rebasing: bytes[plain...]))
  }

  private mutating func append(escape scalar: Unicode.Scalar, _ escapes: JSONEscapes) {
    switch scalar {
    case "\"": append(text: #"\""#)
    case "\\": append(text: #"\\"#)
    case "\n" where !escapes.contains(.numericWhiteSpace): append(text: #"\n"#)
    case "\r" where !escapes.contains(.numericReturn): append(text: #"\r"#)
    case "\t" where !escapes.contains(.numericWhiteSpace): append(text: #"\t"#)
    default:
      append(text: #"\u"#)
      for shift in stride(from: 12, through: 0, by: -4) {
        append(byte: Hex.digit(UInt8(scalar.value >> shift & 15)))
      }
    }
  }

  /// Nil when `bytes` does not begin with valid UTF-8.
  private static func firstScalar(_ bytes: Slice<UnsafeRawBufferPointer>) -> Unicode.Scalar? {
    var iterator = bytes.prefix(4).makeIterator()
    var decoder = Unicode.UTF8()
    guard case .scalarValue(let scalar) = decoder.decode(&iterator) else { return nil }
    return scalar
  }
}
