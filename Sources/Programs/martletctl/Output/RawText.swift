import Glibc
import MartletKeyTools

/// Converts bytes to texts and back without loss, because arguments, keys and values may contain
/// invalid UTF-8.
///
/// Each byte that is not part of a valid character becomes the character U+10FF00 plus the byte. The
/// bytes of the characters U+10FF80 to U+10FFFF are converted in the same way, so that no two byte
/// sequences become the same text.
enum RawText {
  private static let base: UInt32 = 0x10_FF00

  private static func isEscape(_ scalar: Unicode.Scalar) -> Bool { scalar.value >= base + 0x80 }

  static func text(_ bytes: [UInt8]) -> String {
    if let text = String(validating: bytes, as: UTF8.self),
      !text.unicodeScalars.contains(where: isEscape)
    {
      return text
    }
    var scalars = String.UnicodeScalarView()
    var index = 0
    while index < bytes.count {
      if let (scalar, length) = KeyText.scalar(bytes, at: index), !isEscape(scalar) {
        scalars.append(scalar)
        index += length
      } else {
        // This cannot fail: the highest possible result is U+10FFFF.
        if let scalar = Unicode.Scalar(base + UInt32(bytes[index])) { scalars.append(scalar) }
        index += 1
      }
    }
    return String(scalars)
  }

  static func bytes(_ text: some StringProtocol) -> [UInt8] {
    guard text.unicodeScalars.contains(where: isEscape) else { return Array(text.utf8) }
    return text.unicodeScalars.flatMap { scalar -> [UInt8] in
      isEscape(scalar) ? [UInt8(scalar.value - base)] : Array(String(scalar).utf8)
    }
  }

  /// For a new name or password, which a request carries as text: it would be stored with the escapes.
  static func requireUTF8(_ text: String, _ subject: String) throws {
    guard text.unicodeScalars.contains(where: isEscape) else { return }
    throw Failure.badArguments("the \(subject) is not valid UTF-8")
  }

  /// A null-terminated copy of the bytes, which the caller must free.
  static func copy(_ text: String) -> UnsafeMutablePointer<CChar>? {
    (bytes(text).map { CChar(bitPattern: $0) } + [0]).withUnsafeBufferPointer {
      $0.baseAddress.flatMap { strdup($0) }
    }
  }

  /// Converts a null-terminated string.
  static func text(_ cString: UnsafePointer<CChar>) -> String {
    text(UnsafeBufferPointer(start: cString, count: strlen(cString)).map { UInt8(bitPattern: $0) })
  }
}
