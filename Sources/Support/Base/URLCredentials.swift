/// Keeps the user and password of a URL out of messages.
package enum URLCredentials {
  /// `text` without the part between its scheme and its last `@`. It need not be a valid URL, because passwords
  /// often have characters that a URL must encode, and may lack a scheme.
  package static func masked(_ text: String) -> String {
    guard let end = text.utf8.lastIndex(of: UInt8(ascii: "@")) else { return text }
    let start: String.Index = text[..<end].firstRange(of: "://")?.upperBound ?? text.startIndex
    return "\(text[..<start])xxxxx\(text[end...])"
  }
}
