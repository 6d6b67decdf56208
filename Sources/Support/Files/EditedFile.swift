#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// Reads a small file that people write: in UTF-8, or in UTF-16 with a byte order mark.
///
/// Foundation decodes the bytes, but does not read them: `String(contentsOfFile:usedEncoding:)` has no
/// limit on the size, and rejects pipes.
package enum EditedFile {
  /// Why a file cannot be read. The reason does not contain the path.
  package struct Failure: Error, CustomStringConvertible {
    package let reason: String

    package var description: String { reason }
  }

  package static func text(_ path: String) throws(Failure) -> String {
    try text(of: try bytes(path))
  }

  /// For formats that are in ASCII, apart from comments in any code page.
  package static func lenientText(_ path: String) throws(Failure) -> String {
    try withoutZeros(String(decoding: try decoded(try bytes(path)), as: UTF8.self))
  }

  /// The content of a file with a single value, such as a password, without the line ends after it.
  package static func value(_ path: String) throws(Failure) -> [UInt8] {
    var value: [UInt8] = try decoded(try bytes(path))
    while let last = value.last, "\r\n".utf8.contains(last) { value.removeLast() }
    return value
  }

  /// The unchanged content, for a file that may be binary.
  package static func bytes(_ path: String, bytesMax: Int = 1 << 20) throws(Failure) -> [UInt8] {
    let bytes: [UInt8]
    do {
      bytes = try OpenFile(reading: path).read(bytesMax: bytesMax + 1)
    } catch {
      throw Failure(reason: error.reason)
    }
    guard bytes.count <= bytesMax else {
      throw Failure(reason: "it is larger than \(bytesMax) bytes")
    }
    return bytes
  }

  /// The text without its byte order mark.
  package static func text(of bytes: [UInt8]) throws(Failure) -> String {
    // Foundation ignores the odd byte of a truncated file.
    guard !isUTF16(bytes) || bytes.count.isMultiple(of: 2),
      let text = String(bytes: bytes, encoding: isUTF16(bytes) ? .utf16 : .utf8)
    else { throw undecodable(bytes) }
    return try withoutZeros(text)
  }

  /// For content that may be binary: converts UTF-16 to UTF-8, removes a byte order mark, and changes nothing else.
  package static func decoded(_ bytes: [UInt8]) throws(Failure) -> [UInt8] {
    guard !isUTF16(bytes) else { return Array(try text(of: bytes).utf8) }
    return Array(bytes.trimmingPrefix("\u{FEFF}".utf8))
  }

  /// Whether the content begins with a byte order mark of UTF-16. It must then be decoded as a whole.
  package static func isUTF16(_ bytes: [UInt8]) -> Bool {
    bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF])
  }

  /// UTF-16 without a byte order mark is often valid UTF-8, but a different text.
  private static func withoutZeros(_ text: String) throws(Failure) -> String {
    guard !text.utf8.contains(0) else {
      throw Failure(
        reason:
          "it contains zero bytes, like UTF-16 without a byte order mark; save the file in UTF-8"
      )
    }
    return text
  }

  private static func undecodable(_ bytes: [UInt8]) -> Failure {
    let lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    let valid: Int = lines.prefix { String(validating: $0, as: UTF8.self) != nil }.count
    let cause: String = isUTF16(bytes) ? "it is invalid UTF-16" : "line \(valid + 1) is not UTF-8"
    return Failure(reason: "\(cause); save the file in UTF-8")
  }
}
