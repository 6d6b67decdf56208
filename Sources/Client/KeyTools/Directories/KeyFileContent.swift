import MartletFiles

/// The content of a file in a directory of keys.
///
/// Editors and git change a text's encoding and line ends, so those are no part of the value. A value that this conversion
/// would change is stored in a raw file.
enum KeyFileContent {
  private static let lineFeed = UInt8(ascii: "\n")
  private static let carriageReturn = UInt8(ascii: "\r")
  private static let blanks: [UInt8] = Array(" \t\r".utf8)

  /// Text is converted to UTF-8 with line feeds, and a single line loses its line end. Other content is unchanged.
  /// Nil for a single line with blanks after it, which its author may or may not have meant.
  static func value(of content: [UInt8]) -> [UInt8]? {
    guard let decoded = try? EditedFile.decoded(content), !decoded.contains(0),
      String(validating: decoded, as: UTF8.self) != nil
    else { return content }
    var text: [UInt8] = []
    text.reserveCapacity(decoded.count)
    for byte in decoded {
      if byte == lineFeed, text.last == carriageReturn { text.removeLast() }
      text.append(byte)
    }
    let firstLine: ArraySlice<UInt8> = text.prefix { $0 != lineFeed }
    let rest: ArraySlice<UInt8> = text[firstLine.count...]
    guard rest.allSatisfy({ $0 == lineFeed || blanks.contains($0) }) else { return text }
    let hasBlanks: Bool = (firstLine.suffix(1) + rest).contains { blanks.contains($0) }
    return hasBlanks ? nil : Array(firstLine)
  }

  /// The content that is read as `value`; nil if the value needs a raw file.
  static func content(for value: [UInt8]) -> [UInt8]? {
    let candidates: [[UInt8]] = value.isEmpty ? [value] : [value + [lineFeed], value]
    return candidates.first { Self.value(of: $0) == value }
  }
}
