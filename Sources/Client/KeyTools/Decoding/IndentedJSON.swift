import MartletBase
import MartletJSON

/// Writes JSON with one member or element on each line. Numbers, strings and the order of members stay as stored.
enum IndentedJSON {
  /// Returns nil unless the bytes are exactly one object or array.
  static func lines(_ bytes: [UInt8]) -> TextLines? {
    guard isDocument(bytes) else { return nil }
    var lines = TextLines()
    var line: [UInt8] = []
    var depth = 0
    var lineDepth = 0
    var index = 0
    var previous: UInt8 = 0
    while index < bytes.count, !lines.isTruncated {
      let start = index
      let byte = bytes[index]
      index += 1
      if isSpace(byte) { continue }
      let isClosing = byte == UInt8(ascii: "}") || byte == UInt8(ascii: "]")
      if isClosing { depth -= 1 }
      if isClosing != isOpening(previous) || previous == UInt8(ascii: ",") {
        lines.add(line, indent: 2 * lineDepth)
        line = []
        lineDepth = depth
      }
      if byte == UInt8(ascii: "\"") {
        while bytes[index] != byte { index += bytes[index] == UInt8(ascii: "\\") ? 2 : 1 }
        index += 1
        line += printable(Array(bytes[start..<index]))
      } else {
        line.append(byte)
      }
      if byte == UInt8(ascii: ":") { line.append(UInt8(ascii: " ")) }
      if isOpening(byte) { depth += 1 }
      previous = byte
    }
    lines.add(line, indent: 2 * lineDepth)
    return lines
  }

  private static func isDocument(_ bytes: [UInt8]) -> Bool {
    guard bytes.count < TextLines.bytesMax, let first = bytes.first(where: { !isSpace($0) }),
      isOpening(first)
    else { return false }
    var tape = JSONTape()
    var end = 0
    let isValid = bytes.withUnsafeBytes { (try? tape.read($0, at: &end)) ?? false }
    return isValid && bytes[end...].allSatisfy(isSpace)
  }

  /// Escapes the characters that JSON allows in a string but a terminal must not get.
  private static func printable(_ string: [UInt8]) -> [UInt8] {
    guard string.contains(where: { $0 < 0x20 || $0 >= 0x7f }) else { return string }
    var result: [UInt8] = []
    var index = 0
    while index < string.count {
      let scalar = KeyText.scalar(string, at: index)
      let character = Array(string[index..<index + (scalar?.1 ?? 1)])
      index += character.count
      if character == [UInt8(ascii: "\"")] || KeyText.isPlain(character) {
        result += character
      } else if let (scalar, _) = scalar {
        for unit in scalar.utf16 {
          result += "\\u\(Hex.encode(unit))".utf8
        }
      } else {
        result += KeyText.hex(character)
      }
    }
    return result
  }

  private static func isOpening(_ byte: UInt8) -> Bool {
    byte == UInt8(ascii: "{") || byte == UInt8(ascii: "[")
  }

  private static func isSpace(_ byte: UInt8) -> Bool {
    byte == 0x20 || byte == 0x09 || byte == 0x0a || byte == 0x0d
  }
}
