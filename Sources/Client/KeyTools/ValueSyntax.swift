import MartletJSON
import MartletYAML

/// Notices an edit that makes a JSON or YAML document invalid.
///
/// Only objects and lists count as documents, because every number is valid JSON, and nearly every text is valid YAML.
package enum ValueSyntax {
  /// The time that libyaml needs grows with the square of the depth.
  private static let depthMax: Int = 100

  /// A sentence that names the error in `new`, if `old` is a valid document and `new` is not valid in the same language.
  package static func objection(to new: [UInt8], replacing old: [UInt8]) -> String? {
    if let kind = try? jsonKind(of: old), kind == .object || kind == .array {
      do {
        _ = try jsonKind(of: new)
        return nil
      } catch {
        return "The value was valid JSON, but the new one is not: \(error)."
      }
    }
    guard (try? isYAMLCollection(old)) == true else { return nil }
    do {
      _ = try isYAMLCollection(new)
      return nil
    } catch {
      return "The value was valid YAML, but the new one is not: \(error)."
    }
  }

  /// Throws unless the text is exactly one JSON value.
  private static func jsonKind(of text: [UInt8]) throws -> JSONTape.Kind {
    try text.withUnsafeBytes { bytes in
      var tape = JSONTape()
      var offset: Int = 0
      guard try tape.read(bytes, at: &offset) else { throw TextDefect(reason: "it is empty") }
      guard bytes[offset...].allSatisfy({ " \t\r\n".utf8.contains($0) }) else {
        throw TextDefect(reason: "more text follows its end")
      }
      return tape.rows[0].kind
    }
  }

  /// Whether the text has a mapping or a list. Throws unless it is valid YAML.
  private static func isYAMLCollection(_ text: [UInt8]) throws -> Bool {
    var pieces: [[UInt8]] = [Array(text.trimmingPrefix("\u{FEFF}".utf8))]
    let parser = YAMLParser { pieces.popLast() ?? [] }
    var documentCount: Int = 0
    var depth: Int = 0
    var hasCollection: Bool = false
    while let event = try parser.nextEvent() {
      switch event {
      case .documentStart: documentCount += 1
      case .listStart, .mappingStart: depth += 1
      case .listEnd, .mappingEnd: depth -= 1
      case .scalar, .alias: break
      }
      hasCollection = hasCollection || depth > 0
      guard depth <= depthMax else { throw TextDefect(reason: "it is nested too deeply") }
    }
    // Only the composer finds undefined aliases and repeated keys, and it takes one document.
    if documentCount == 1,
      let key = try YAMLFile.compose(String(decoding: text, as: UTF8.self)).overruledKeys.first
    {
      throw TextDefect(reason: "the key \(KeyText.quoted(Array(key.utf8))) is repeated")
    }
    return hasCollection
  }
}
