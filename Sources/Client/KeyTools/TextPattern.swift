import Glibc

/// A text or a regular expression that is searched in keys and values, which may have any bytes.
package final class TextPattern {
  /// The compiled expression; nil when `text` is searched as it is.
  private var regex: UnsafeMutablePointer<regex_t>?
  private let text: [UInt8]
  private let ignoresCase: Bool
  /// Whether letters outside ASCII are folded before the search. Only a text with such letters needs it.
  private let foldsCase: Bool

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
    regex = try Self.compile(
      foldsCase ? CaseFolding.nonASCII(text) : text,
      ignoresCase: ignoresCase
    )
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
    while place <= bytes.count, let match = firstMatch(inFolded: searched, from: place) {
      let start = bytes[..<match].lastIndex(of: lineEnd).map { $0 + 1 } ?? 0
      let end = bytes[match...].firstIndex(of: lineEnd) ?? bytes.count
      lines.append(bytes[start..<end])
      place = end + 1
    }
    return lines
  }

  /// Where the first match from `start` on begins.
  package func firstMatch(in bytes: [UInt8], from start: Int = 0) -> Int? {
    firstMatch(inFolded: foldsCase ? CaseFolding.nonASCII(bytes) : bytes, from: start)
  }

  private func firstMatch(inFolded bytes: [UInt8], from start: Int) -> Int? {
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
