import Glibc

/// A text or a regular expression that is searched in keys and values, which may have any bytes.
package final class TextPattern {
  /// The compiled expression; nil when `text` is searched as it is.
  private var regex: UnsafeMutablePointer<regex_t>?
  /// The same expression anchored at the start of a line, for long lines; nil if it needs or has no such form.
  private var lineRegex: UnsafeMutablePointer<regex_t>?
  /// The text with which every match of `regex` begins, if that is known.
  private var beginning: TextPattern?
  private let text: [UInt8]
  private let ignoresCase: Bool
  /// Whether letters outside ASCII are folded before the search. Only a text with such letters needs it.
  private let foldsCase: Bool

  /// In shorter lines, trying each start is faster than one pass, because most starts fail at their first byte.
  private static let longLineBytes: Int = 1024
  /// That also holds for a long line in which a match can begin at no more than this many places.
  private static let fewStarts: Int = 4

  /// A literal text.
  package init(_ text: [UInt8], ignoresCase: Bool) {
    foldsCase = ignoresCase && text.contains { $0 >= 0x80 }
    self.text = ignoresCase ? CaseFolding.nonASCII(text).map(Self.lowercased) : text
    self.ignoresCase = ignoresCase
  }

  /// A text, or an extended regular expression as that of `grep -E`. Throws when it is none.
  package convenience init(_ text: [UInt8], isRegex: Bool, ignoresCase: Bool) throws {
    self.init(text, ignoresCase: ignoresCase)
    guard isRegex else { return }
    let expression: [UInt8] = foldsCase ? CaseFolding.nonASCII(text) : text
    regex = try Self.compile(expression, ignoresCase: ignoresCase)
    lineRegex = Self.anchored(expression).flatMap {
      try? Self.compile($0, ignoresCase: ignoresCase)
    }
    beginning = Self.literalBeginning(expression).map { TextPattern($0, ignoresCase: ignoresCase) }
  }

  private static func literalBeginning(_ expression: [UInt8]) -> [UInt8]? {
    guard !expression.contains(UInt8(ascii: "|")) else { return nil }
    var literal: ArraySlice<UInt8> = expression.prefix { !#"\.[()^$*+?{"#.utf8.contains($0) }
    if let next = expression.dropFirst(literal.count).first, "*?{".utf8.contains(next) {
      literal = literal.dropLast()
    }
    return literal.isEmpty ? nil : Array(literal)
  }

  /// glibc tries an expression at each byte, and one with a repetition can read to the end of the line each time. The anchored
  /// form takes one pass. Its group would change the meaning of a back reference, or of a parenthesis that is not opened.
  private static func anchored(_ expression: [UInt8]) -> [UInt8]? {
    let digits: ClosedRange<UInt8> = UInt8(ascii: "1")...UInt8(ascii: "9")
    let hasReference: Bool = zip(expression, expression.dropFirst()).contains {
      $0 == UInt8(ascii: "\\") && digits.contains($1)
    }
    let repeats: Bool = ["*", "+", ",}"].contains { expression.contains(Array($0.utf8)) }
    guard repeats, !hasReference else { return nil }
    if let opened = try? compile(Array("(".utf8) + expression, ignoresCase: false) {
      release(opened)
      return nil
    }
    // A dot would not match the byte 0.
    return Array("^[^\n]*(".utf8) + expression + Array(")".utf8)
  }

  private static func compile(
    _ text: [UInt8],
    ignoresCase: Bool
  ) throws -> UnsafeMutablePointer<regex_t> {
    let source = text + [0]
    let compiled = UnsafeMutablePointer<regex_t>.allocate(capacity: 1)
    let flags = REG_EXTENDED | REG_NEWLINE | (ignoresCase ? REG_ICASE : 0)
    let result = source.withUnsafeBufferPointer { source in
      source.withMemoryRebound(to: CChar.self) { regcomp(compiled, $0.baseAddress, flags) }
    }
    guard result == 0 else {
      defer { compiled.deallocate() }
      var message = [CChar](repeating: 0, count: 200)
      regerror(result, compiled, &message, message.count)
      let reason = String(
        decoding: message.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) },
        as: UTF8.self
      )
      throw InputError(
        .argument,
        failed: "bad regular expression \(KeyText.quoted(text))",
        reason: reason
      )
    }
    return compiled
  }

  deinit {
    Self.release(regex)
    Self.release(lineRegex)
  }

  private static func release(_ regex: UnsafeMutablePointer<regex_t>?) {
    guard let regex else { return }
    regfree(regex)
    regex.deallocate()
  }

  package func matches(_ bytes: [UInt8]) -> Bool { firstMatch(in: bytes) != nil }

  /// The lines with a match, without their line ends.
  package func lines(in bytes: [UInt8]) -> [ArraySlice<UInt8>] {
    let lineEnd = UInt8(ascii: "\n")
    var lines: [ArraySlice<UInt8>] = []
    var place = 0
    let searched = foldsCase ? CaseFolding.nonASCII(bytes) : bytes
    let regex: UnsafeMutablePointer<regex_t>? = regex(for: searched)
    while place <= bytes.count, let match = firstMatch(inFolded: searched, from: place, regex) {
      let start = bytes[..<match].lastIndex(of: lineEnd).map { $0 + 1 } ?? 0
      let end = bytes[match...].firstIndex(of: lineEnd) ?? bytes.count
      lines.append(bytes[start..<end])
      place = end + 1
    }
    return lines
  }

  /// Where the first match begins. For a regular expression, it may be the start of that line.
  package func firstMatch(in bytes: [UInt8]) -> Int? {
    let searched: [UInt8] = foldsCase ? CaseFolding.nonASCII(bytes) : bytes
    return firstMatch(inFolded: searched, from: 0, regex(for: searched))
  }

  private func regex(for bytes: [UInt8]) -> UnsafeMutablePointer<regex_t>? {
    guard let lineRegex else { return regex }
    var start: Int = 0
    while bytes.count - start > Self.longLineBytes {
      let stretch: ArraySlice<UInt8> = bytes[start..<start + Self.longLineBytes]
      guard let lineEnd = stretch.lastIndex(of: UInt8(ascii: "\n")) else {
        return beginning?.isRare(in: bytes) == true ? regex : lineRegex
      }
      start = lineEnd + 1
    }
    return regex
  }

  private func isRare(in bytes: [UInt8]) -> Bool {
    var start: Int = 0
    for _ in 0...Self.fewStarts {
      guard let place = firstMatch(inFolded: bytes, from: start, nil) else { return true }
      start = place + 1
    }
    return false
  }

  private func firstMatch(
    inFolded bytes: [UInt8],
    from start: Int,
    _ regex: UnsafeMutablePointer<regex_t>?
  ) -> Int? {
    bytes.withUnsafeBytes { bytes in
      guard let base = bytes.baseAddress else { return nil }
      guard let regex else {
        return ignoresCase
          ? findInAnyCase(in: bytes, from: start) : Self.find(text, in: bytes, from: start)
      }
      var match = regmatch_t(rm_so: regoff_t(start), rm_eo: regoff_t(bytes.count))
      let isFound =
        regexec(regex, base.assumingMemoryBound(to: CChar.self), 1, &match, REG_STARTEND) == 0
      return isFound ? Int(match.rm_so) : nil
    }
  }

  private static func find(
    _ text: [UInt8],
    in bytes: UnsafeRawBufferPointer,
    from start: Int
  ) -> Int? {
    guard let base = bytes.baseAddress, let first = text.first else { return nil }
    var place = start
    while place + text.count <= bytes.count {
      guard let found = memchr(base + place, Int32(first), bytes.count - text.count - place + 1)
      else { return nil }
      place = UnsafeRawPointer(found) - base
      if memcmp(base + place, text, text.count) == 0 { return place }
      place += 1
    }
    return nil
  }

  private func findInAnyCase(in bytes: UnsafeRawBufferPointer, from start: Int) -> Int? {
    guard let first = text.first, start + text.count <= bytes.count else { return nil }
    return text.withUnsafeBufferPointer { text in
      for place in start...(bytes.count - text.count)
      where Self.lowercased(bytes[place]) == first {
        var length = 1
        while length < text.count, Self.lowercased(bytes[place + length]) == text[length] {
          length += 1
        }
        if length == text.count { return place }
      }
      return nil
    }
  }

  private static func lowercased(_ byte: UInt8) -> UInt8 {
    byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z") ? byte | 0x20 : byte
  }
}
