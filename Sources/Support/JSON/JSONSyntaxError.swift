import MartletBase
import MartletFlags

/// Why a text is not JSON, worded as by Go's JSON parser, which etcd's gateway uses.
package enum JSONSyntaxError: Error, CustomStringConvertible {
  case unexpectedEnd
  /// An invalid byte, and a description of where it was found.
  case unexpected(UInt8, String)
  case tooDeep(UInt8)
  case tooLong
  /// These two occur only in a `JSONStreamReader`.
  case stringTooLong, invalidUnicode

  package var description: String {
    switch self {
    case .unexpectedEnd: "unexpected EOF"
    case .unexpected(let byte, let place): "invalid character \(Self.quote(byte)) \(place)"
    case .tooDeep(let byte): "invalid character \(Self.quote(byte)) exceeded max depth"
    case .tooLong: "request body too large"
    case .stringTooLong: "a string is too long"
    case .invalidUnicode: "a string has invalid UTF-8 or an unpaired surrogate"
    }
  }

  /// The error, with an explanation if its cause is easily overlooked: a typographic quotation mark, for
  /// example, or a text in UTF-16. `rest` is the text from the error on.
  func explained(by rest: Slice<UnsafeRawBufferPointer>) -> JSONSyntaxError {
    guard case .unexpected(let byte, let place) = self, byte == rest.first else { return self }
    if byte == 0 || byte >= 0xFE {
      return .unexpected(byte, place + " (the text seems to be in UTF-16; send it in UTF-8)")
    }
    let character = String(decoding: rest.prefix(4), as: UTF8.self)
    guard let objection = TypographicMark.objection(to: character) else { return self }
    return .unexpected(byte, place + " (\(objection))")
  }

  private static func quote(_ byte: UInt8) -> String {
    switch byte {
    case UInt8(ascii: "'"): #"'\''"#
    case UInt8(ascii: "\\"): #"'\\'"#
    case 0x0A: #"'\n'"#
    case 0x0D: #"'\r'"#
    case 0x09: #"'\t'"#
    // A byte beyond ASCII is shown as the Unicode character with that number.
    case 0x20..<0x7F, 0xA1..<0xAD, 0xAE...0xFF: "'\(Character(UnicodeScalar(byte)))'"
    default: "'\\x" + Hex.encode(byte) + "'"
    }
  }
}
