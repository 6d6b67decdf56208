import MartletFlags

/// A mark that copying or an editor has left in a YAML or JSON text, and that explains a syntax error.
package struct SyntaxCause {
  package let advice: String
  /// Counted from 1.
  package let line: Int

  /// Examines the error's line and the previous one, because a parser may notice a mark only in the next line.
  package init?(ofErrorIn number: Int, _ text: String) {
    let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
    for number in [number, number - 1] where lines.indices.contains(number - 1) {
      guard let advice = Self.advice(for: lines[number - 1]) else { continue }
      self.advice = advice
      line = number
      return
    }
    return nil
  }

  private static func advice(for line: Substring) -> String? {
    if line.hasPrefix("```") { return "remove the lines with Markdown's ```" }
    if line.drop(while: \.isWhitespace).hasPrefix("//") {
      return "remove the comment that begins with //"
    }
    if line.prefix(while: \.isWhitespace).contains("\t"), !line.allSatisfy(\.isWhitespace) {
      return "indent with spaces, not tabs"
    }
    return TypographicMark.objection(anywhereIn: line.prefix { $0 != "#" })
  }
}
