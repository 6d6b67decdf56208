/// Reads YAML as etcd's library does: the last one of repeated keys counts, `<<` merges another
/// mapping, and scalars without quotes have the types of YAML 1.1.
package enum YAMLFile {
  /// A key with its value.
  package struct Entry {
    package let key: String
    package let value: YAMLNode
    /// Counted from 1.
    package let line: Int
  }

  /// The number of keys after which no further mapping is merged by `<<`.
  private static let mergedKeysMax = 1000

  /// Parses a text that is one document.
  package static func compose(_ text: String) throws(YAMLSyntaxError) -> YAMLComposer.Document {
    // Replaces `\r` and `\r\n` by `\n`, which are the same in YAML, so that lines can be counted.
    // Lines of only blanks are emptied, because libyaml takes a tab there for indentation.
    let lines = text.split(omittingEmptySubsequences: false) { ["\n", "\r\n", "\r"].contains($0) }
      .map { $0.allSatisfy { $0 == " " || $0 == "\t" } ? "" : $0 }
    return try YAMLComposer.compose(lines.joined(separator: "\n"))
  }

  // MARK: Mappings

  /// The entries of a mapping, followed by those that `<<` merges into it. Keys that are overruled by the same key
  /// further down, and keys that are not scalars, are left out.
  package static func entries(_ mapping: [(key: YAMLNode, value: YAMLNode)]) -> [Entry] {
    var entries: [Entry] = []
    var known: Set<String> = []
    var pending = [mapping]
    var visited = 0
    while let mapping = pending.popLast(), visited < mergedKeysMax {
      var merged: [[(key: YAMLNode, value: YAMLNode)]] = []
      let last = Dictionary(
        mapping.enumerated().compactMap { index, pair in pair.key.text.map { ($0, index) } }
      ) { $1 }
      for (index, (key, value)) in mapping.enumerated() {
        visited += 1
        guard let name = key.text, last[name] == index else { continue }
        if key.plainText == "<<" {
          merged += (value.list ?? [value]).compactMap(\.mapping)
        } else if known.insert(name).inserted {
          entries.append(Entry(key: name, value: value, line: key.line))
        }
      }
      pending += merged.reversed()
    }
    return entries
  }

  // MARK: Scalars

  /// `true` or `false` for what is a bool in YAML 1.1; other texts as they are.
  package static func bool(_ text: String) -> String {
    switch text {
    case "y", "Y", "yes", "Yes", "YES", "on", "On", "ON": "true"
    case "n", "N", "no", "No", "NO", "off", "Off", "OFF": "false"
    default: text
    }
  }

  /// Converts a number such as `8e9` or `2.0` to an integer; other texts stay as they are.
  package static func integer(_ text: String) -> String {
    let plain = text.filter { $0 != "_" }
    guard plain.contains(where: { ".eE".contains($0) }), !plain.lowercased().hasPrefix("0x"),
      plain.allSatisfy({ "+-.0123456789eE".contains($0) }), let number = Double(plain),
      let integer = Int64(exactly: number)
    else { return text }
    return String(integer)
  }
}
