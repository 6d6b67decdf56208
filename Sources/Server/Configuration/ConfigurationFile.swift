import MartletFiles
import MartletFlags
import MartletYAML

/// The file of `--config-file`: YAML whose keys are the flags' names, in any case. etcd's nested sections
/// are understood, too: `client-transport-security`, `peer-transport-security`, `socket-options`.
enum ConfigurationFile {
  /// The content of a file: the values of flags, and keys without effect.
  struct Content {
    /// Lines are counted from 1.
    var values: [(flag: ServerFlag, text: String, line: Int?)] = []
    /// Keys that are not the name of a flag.
    var unknownKeys: [String] = []
    /// The values of those keys, and of the keys in a misspelled section.
    var ignored: [IgnoredSetting] = []
    /// Keys that are repeated further down in the file, where the last value counts.
    var overruledKeys: [String] = []
  }

  /// Reads and parses the file at `path`.
  static func read(path: String) throws(ConfigurationError) -> Content {
    let text: String
    do {
      text = try EditedFile.text(path)
    } catch {
      throw failure(path, error.reason)
    }
    return try parse(text, path: path)
  }

  /// Parses the text of a file; `path` is for messages.
  static func parse(_ text: String, path: String) throws(ConfigurationError) -> Content {
    let document: YAMLComposer.Document
    do throws(YAMLSyntaxError) {
      document = try YAMLFile.compose(text)
    } catch {
      let reason = "invalid YAML: \(error.reason)"
      throw failure(path, reason + hint(text, line: error.line), line: error.line)
    }
    var content = Content(overruledKeys: document.overruledKeys)
    guard let root = document.root, !root.isNull else { return content }
    guard let mapping = root.mapping else {
      throw failure(
        path,
        "the top level must be a mapping of keys to values" + hint(text, line: nil)
      )
    }
    for entry in YAMLFile.entries(mapping) {
      guard let section = sections[entry.key] ?? sections[entry.key.lowercased()] else {
        try content.add(entry.key, entry, label: entry.key, path: path)
        content.ignoreIfSection(entry, path: path)
        continue
      }
      if entry.value.isNull { continue }
      guard let entries = entry.value.mapping else {
        throw failure(path, "\(entry.key) must be a mapping of keys to values", line: entry.line)
      }
      for inner in YAMLFile.entries(entries) {
        let name: String? = section[inner.key] ?? section[inner.key.lowercased()]
        try content.add(name, inner, label: "\(entry.key).\(inner.key)", path: path)
        if name == nil { content.ignore(inner, in: section, named: entry.key, path: path) }
      }
    }
    return content
  }

  /// Explains a YAML error by characters that are hard to see, tabs and no-break spaces, in line
  /// `line` (from 1) or, when that is nil, in any line. The text is empty or begins with a space.
  private static func hint(_ text: String, line: Int?) -> String {
    let lines = text.split(omittingEmptySubsequences: false) { $0.isNewline }
    for (index, content) in lines.enumerated() where line == nil || line == index + 1 {
      if content.prefix(while: \.isWhitespace).contains("\t") {
        return " (line \(index + 1) is indented with a tab; YAML requires spaces)"
      }
      if TypographicMark.hasFalseBlank(content) {
        return
          " (line \(index + 1) contains a no-break space, which YAML does not treat as white space)"
      }
    }
    return ""
  }

  private static let securityKeys = [
    "cert-file", "key-file", "client-cert-file", "client-key-file", "client-cert-auth",
    "trusted-ca-file", "auto-tls",
  ]

  private static let socketKeys = [
    "reuse-port": "socket-reuse-port", "reuse-address": "socket-reuse-address",
  ]

  /// The flags by their keys in each section.
  static let sections: [String: [String: String]] = [
    "client-transport-security": Dictionary(
      uniqueKeysWithValues: securityKeys.map { ($0, $0) } + [
        ("crl-file", "client-crl-file"), ("client-crl-file", "client-crl-file"),
        ("allowed-hostname", "client-cert-allowed-hostname"),
      ]
    ),
    "peer-transport-security": Dictionary(
      uniqueKeysWithValues: securityKeys.map { ($0, "peer-\($0)") } + [
        ("crl-file", "peer-crl-file"), ("peer-crl-file", "peer-crl-file"),
        ("allowed-cn", "peer-cert-allowed-cn"), ("allowed-hostname", "peer-cert-allowed-hostname"),
        ("skip-client-san-verification", "peer-skip-client-san-verification"),
      ]
    ),
    "socket-options": socketKeys,
    // The name of this section in etcd 3.5.
    "socketopts": socketKeys,
  ]

  fileprivate static func failure(
    _ path: String,
    _ reason: String,
    line: Int? = nil
  ) -> ConfigurationError {
    .file("\(place(path, line: line)): \(reason).")
  }

  /// The place in a file, for messages.
  static func place(_ path: String, line: Int?) -> String {
    "configuration file \(path)" + (line.map { ", line \($0)" } ?? "")
  }
}

extension ConfigurationFile.Content {
  /// Records the keys of a section whose name is misspelled.
  fileprivate mutating func ignoreIfSection(_ entry: YAMLFile.Entry, path: String) {
    let sections: [String: [String: String]] = ConfigurationFile.sections
    guard let mapping = entry.value.mapping,
      let name = NearestName.find(misspelled: entry.key, among: sections.keys.sorted()),
      let section = sections[name]
    else { return }
    for inner in YAMLFile.entries(mapping) {
      ignore(inner, in: section, named: entry.key, path: path)
    }
  }

  /// Records a key that has no effect in its section. It may be a misspelled key, or the name of a flag.
  fileprivate mutating func ignore(
    _ entry: YAMLFile.Entry,
    in section: [String: String],
    named name: String,
    path: String
  ) {
    var keys: [String: String] = section
    keys["ca-file"] = section["trusted-ca-file"]
    let key: String? = NearestName.find(misspelled: entry.key, among: keys.keys.sorted())
    let meaning: String = key.flatMap { keys[$0] } ?? entry.key
    ignore(entry, meaning: meaning, label: "\(name).\(entry.key)", path: path)
  }

  private mutating func ignore(
    _ entry: YAMLFile.Entry,
    meaning: String,
    label: String,
    path: String
  ) {
    guard !entry.value.isNull else { return }
    let items: [String] = entry.value.list?.compactMap(\.text) ?? []
    let text: String = entry.value.text.map(YAMLFile.bool) ?? items.joined(separator: ",")
    ignored.append(IgnoredSetting(name: label, meaning: meaning, text: text, file: path))
  }

  /// `name` is nil for an unknown key of a section.
  fileprivate mutating func add(
    _ name: String?,
    _ entry: YAMLFile.Entry,
    label: String,
    path: String
  ) throws(ConfigurationError) {
    guard let flag = name.flatMap({ FlagTable.flag($0) ?? FlagTable.flag($0.lowercased()) }) else {
      // A typographic dash or blank can make an unknown key look like a flag's name. That is an
      // error, because unknown keys are merely ignored.
      if let objection = TypographicMark.objection(anywhereIn: entry.key) {
        throw ConfigurationFile.failure(path, "\(label): \(objection)", line: entry.line)
      }
      unknownKeys.append(label)
      if let name { ignore(entry, meaning: name, label: label, path: path) }
      return
    }
    if case .command = flag.kind {
      unknownKeys.append(label)
      return
    }
    let node = entry.value
    if node.isNull { return }
    func failure(_ reason: String) -> ConfigurationError {
      ConfigurationFile.failure(path, "\(label) \(reason)", line: entry.line)
    }
    let text: String
    if let scalar = node.text {
      text = node.plainText.map(flag.text(ofPlain:)) ?? scalar
    } else if let items = node.list {
      var texts: [String] = []
      for item in items {
        guard let text = item.text else { throw failure("must be a list of strings") }
        texts.append(text)
      }
      text = texts.joined(separator: ",")
    } else if flag.name == "feature-gates", let gates = node.mapping {
      text = gates.map { key, value in
        "\(key.text ?? "")=\(value.text.map(YAMLFile.bool) ?? "")"
      }.joined(separator: ",")
    } else {
      throw failure("must be a single value or a list")
    }
    values.append((flag, text, entry.line))
  }
}

extension ServerFlag {
  /// Converts a scalar without quotes to the syntax of flags: `yes` is a bool and `8e9` an integer.
  fileprivate func text(ofPlain scalar: String) -> String {
    switch kind {
    case .bool, .gate: YAMLFile.bool(scalar)
    case .integer, .seconds, .milliseconds, .duration: YAMLFile.integer(scalar)
    case .text, .choice, .state, .longDuration, .list, .gates, .command: scalar
    }
  }
}
