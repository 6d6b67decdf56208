import MartletBase

/// Detects typographic quotation marks, dashes and blanks, which word processors and web pages put in
/// place of the ASCII characters that a parser understands.
package enum TypographicMark {
  private static let quotes: Set<Unicode.Scalar> = [
    "\u{2018}", "\u{2019}", "\u{201A}", "\u{201B}", "\u{201C}", "\u{201D}", "\u{201E}", "\u{201F}",
    "\u{AB}", "\u{BB}", "\u{2039}", "\u{203A}", "\u{B4}",
  ]
  private static let dashes: Set<Unicode.Scalar> = [
    "\u{2010}", "\u{2011}", "\u{2012}", "\u{2013}", "\u{2014}", "\u{2015}", "\u{2212}", "\u{FE63}",
    "\u{FF0D}",
  ]
  private static let blanks: Set<Unicode.Scalar> = [
    "\u{A0}", "\u{2007}", "\u{202F}", "\u{200B}", "\u{2060}", "\u{FEFF}",
  ]

  /// An error message when a word begins with such a mark, as `– (U+2013) is not a hyphen: use -`;
  /// otherwise nil.
  package static func objection(to word: some StringProtocol) -> String? {
    word.unicodeScalars.first.flatMap(objection)
  }

  /// An error message about the first typographic mark anywhere in the text; nil if there is none.
  package static func objection(anywhereIn text: some StringProtocol) -> String? {
    text.unicodeScalars.lazy.compactMap(objection).first
  }

  private static func objection(to mark: Unicode.Scalar) -> String? {
    let code = "U+" + Hex.encode(UInt16(truncatingIfNeeded: mark.value)).uppercased()
    if quotes.contains(mark) {
      return #"\#(mark) (\#(code)) is not an ASCII quotation mark: use " or '"#
    }
    if dashes.contains(mark) { return "\(mark) (\(code)) is not a hyphen: use -" }
    if blanks.contains(mark) { return "\(code) is not an ordinary space" }
    return nil
  }

  /// The name of the flag in a word that begins with a typographic dash instead of a hyphen; nil for
  /// other words.
  package static func flagName(_ word: some StringProtocol) -> String? {
    guard let first = word.unicodeScalars.first, dashes.contains(first) else { return nil }
    let name = word.unicodeScalars.drop { dashes.contains($0) || $0 == "-" }.prefix { $0 != "=" }
    return name.isEmpty ? nil : String(String.UnicodeScalarView(name))
  }

  /// Whether the line has a blank, such as a no-break space, that parsers do not treat as one.
  package static func hasFalseBlank(_ line: some StringProtocol) -> Bool {
    line.unicodeScalars.contains { blanks.contains($0) }
  }
}
