import MartletBase
import MartletJSON

/// Writes keys and values as YAML. Text of several lines is a block, so that it can be read and edited.
package enum YAMLText {
  /// An item of the list of keys, without its last line end.
  package static func item(_ entry: KeyEntry) -> [UInt8] {
    var text = Array("- ".utf8) + field("key", entry.key, isBlockAllowed: false)
    text += Array("\n  ".utf8) + field("value", entry.value, isBlockAllowed: true)
    if let lease = entry.lease { text += Array("\n  lease: \"\(lease)\"".utf8) }
    if let ttl = entry.ttl { text += Array("\n  ttl: \(ttl)".utf8) }
    return text
  }

  /// A scalar of one line, which is also valid within brackets and braces.
  package static func scalar(_ content: [UInt8]) -> String {
    guard let text = String(validating: content, as: UTF8.self) else {
      return "!!binary \"\(Base64.encode(content))\""
    }
    // For valid UTF-8, Go's escapes mean the same in YAML.
    return isPlain(content) ? text : KeyText.quoted(content)
  }

  private static func field(_ name: String, _ content: [UInt8], isBlockAllowed: Bool) -> [UInt8] {
    guard let text = String(validating: content, as: UTF8.self) else {
      return Array("\(name)\(JSONValue.binarySuffix): \"\(Base64.encode(content))\"".utf8)
    }
    let start = Array("\(name): ".utf8)
    if isPlain(content) { return start + content }
    if isBlockAllowed, isBlock(content, text) { return start + block(content) }
    // A string of JSON is also one of YAML.
    return start + JSONValue.string(text).encoded(asText: true)
  }

  /// Whether YAML takes these bytes without quotes for the same text: they have no special characters, and are no
  /// number, date or word with a meaning of its own.
  private static func isPlain(_ content: [UInt8]) -> Bool {
    guard let first = content.first else { return false }
    let isWord: (UInt8) -> Bool = { byte in
      (0x61...0x7a).contains(byte | 0x20) || (0x30...0x39).contains(byte)
        || "/_-.".utf8.contains(byte)
    }
    let isNameStart = (0x61...0x7a).contains(first | 0x20) || first == UInt8(ascii: "/")
    guard isNameStart, content.allSatisfy(isWord) else { return false }
    return !reservedWords.contains(String(decoding: content, as: UTF8.self).lowercased())
  }

  private static let reservedWords: Set<String> = [
    "true", "false", "yes", "no", "on", "off", "y", "n", "null",
  ]

  /// Whether the text can be a block: it has several lines and nothing that a block cannot have.
  private static func isBlock(_ content: [UInt8], _ text: String) -> Bool {
    guard content.dropLast().contains(UInt8(ascii: "\n")) else { return false }
    // A first line with blanks in front, or an empty one, would need a mark for the indentation.
    guard let first = content.first, first != 0x20, first != 0x0a, first != 0x09 else {
      return false
    }
    return text.unicodeScalars.allSatisfy { scalar in
      switch scalar.value {
      case 0x0a, 0x09, 0x20..<0x7f, 0xa0..<0x2028, 0x202a..<0xd800, 0xe000..<0xfeff,
        0xff00..<0xfffe,
        0x1_0000...:
        true
      default: false
      }
    }
  }

  private static func block(_ content: [UInt8]) -> [UInt8] {
    let lineEnd = UInt8(ascii: "\n")
    let lineEndCount = content.reversed().prefix { $0 == lineEnd }.count
    // The mark says what becomes of the line ends at the end: none, one or all of them.
    var text = Array((lineEndCount == 0 ? "|-" : lineEndCount == 1 ? "|" : "|+").utf8)
    let body = lineEndCount == 0 ? content[...] : content.dropLast()
    for line in body.split(separator: lineEnd, omittingEmptySubsequences: false) {
      text.append(lineEnd)
      if !line.isEmpty { text += Array("    ".utf8) + line }
    }
    return text
  }
}
