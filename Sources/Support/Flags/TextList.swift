/// Reads lists that are written as one text, with commas or line ends between the items.
package enum TextList {
  /// The items without surrounding white space, and without empty ones.
  package static func items(_ text: some StringProtocol) -> [String] {
    text.split { $0 == "," || $0.isNewline }.compactMap { item in
      let trimmed = trimmed(item)
      return trimmed.isEmpty ? nil : trimmed
    }
  }

  /// The text without white space and line ends around it.
  package static func trimmed(_ text: some StringProtocol) -> String {
    guard let first = text.firstIndex(where: { !$0.isWhitespace }),
      let last = text.lastIndex(where: { !$0.isWhitespace })
    else { return "" }
    return String(text[first...last])
  }
}
