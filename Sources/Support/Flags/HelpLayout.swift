import MartletBase

/// The layouts of flags in `--help`, which follow those of etcd's programs. The manual pages and shell
/// completions in `Sources/Packaging` are made by parsing them.
package enum HelpLayout {
  private static let widthMax = 80
  private static let margin = "      "

  /// The server's layout: the name and the default, and below them the wrapped description. `mark`
  /// follows the name.
  package static func paragraph(_ flag: Flag, mark: String, showsDefault: Bool) -> String {
    var lines = ["  --\(flag.name)\(mark)" + (showsDefault ? "  '\(flag.defaultText)'" : "")]
    var line = margin
    for word in flag.help.split(separator: " ") {
      if line != margin, line.count + 1 + word.count > widthMax {
        lines.append(line)
        line = margin
      }
      line += line == margin ? word : " " + word
    }
    return (lines + [line]).joined(separator: "\n")
  }

  /// The layout of etcdctl: a sorted table with the default after each name.
  package static func tableWithDefaults(_ flags: [Flag]) -> String {
    table(flags, gap: 2) { flag in
      switch flag.kind {
      case .bool: ("[=\(flag.defaultText)]", "")
      case .string: ("=\"\(flag.defaultText)\"", "")
      case .integer, .duration: ("=\(flag.defaultText)", "")
      case .list: ("=[\(flag.defaultText)]", "")
      }
    }
  }

  /// The layout of the gateway and the proxy: a sorted table with the type after each name, and the
  /// default after the description.
  static func tableWithTypes(_ flags: [Flag]) -> String {
    table(flags, gap: 3) { flag in
      let (type, shown) =
        switch flag.kind {
        case .bool: ("", flag.defaultText)
        case .string: (" string", "\"\(flag.defaultText)\"")
        case .integer: (" int", flag.defaultText)
        case .duration: (" duration", flag.defaultText)
        case .list: (" strings", "[\(flag.defaultText)]")
        }
      return (type, ["", "false"].contains(flag.defaultText) ? "" : " (default \(shown))")
    }
  }

  private static func table(
    _ flags: [Flag],
    gap: Int,
    suffixes: (Flag) -> (name: String, help: String)
  ) -> String {
    let rows = flags.sorted { $0.name < $1.name }.map { flag -> [String] in
      let letter = flag.short.map { "  -\($0), " } ?? margin
      let suffix = suffixes(flag)
      return ["\(letter)--\(flag.name)\(suffix.name)", flag.help + suffix.help]
    }
    return Columns.lines(rows, gap: gap).joined(separator: "\n")
  }
}
