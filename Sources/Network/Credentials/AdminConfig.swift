import MartletBase
package import MartletFiles
import MartletFlags
package import MartletTLS
import MartletYAML

/// The configuration file of martletctl, which `martlet init` writes for the administrator: a YAML mapping from the
/// names of global flags to their values. `cacert`, `cert` and `key` are paths, or the PEM text itself.
package struct AdminConfig: Sendable {
  package struct Setting: Hashable, Sendable {
    package let name: String
    /// The items of a list are separated by commas, as on the command line.
    package var value: String
    /// Counted from 1; 0 for a setting that was not read from a file.
    package var line = 0

    /// The value with YAML's other spellings of `true` and `false` replaced.
    package var boolValue: String { YAMLFile.bool(value) }
  }

  /// Why a file cannot be used.
  package struct Failure: Error, CustomStringConvertible {
    package let description: String

    package init(_ path: String, line: Int = 0, _ reason: String) {
      description = "configuration file \(path)\(line > 0 ? ", line \(line)" : ""): \(reason)"
    }
  }

  /// In the order of the file.
  package private(set) var settings: [Setting] = []

  /// The one setting that is no flag: the members' client URLs when the file was last updated. It tells the endpoints
  /// that a member maintains from those that the user has added or deleted.
  package static let memberURLs = "member-urls"

  /// The lines and the settings of the file when it was read.
  private var lines: [String] = []
  private var original: [Setting] = []

  package init() {}

  /// `$XDG_CONFIG_HOME/martlet/config.yaml`, or else `$HOME/.config/martlet/config.yaml`; nil when neither variable
  /// holds an absolute path.
  package static func defaultPath(environment: [String: String]) -> String? {
    let candidates = [
      environment["XDG_CONFIG_HOME"],
      environment["HOME"].flatMap { $0.isEmpty ? nil : "\($0)/.config" },
    ]
    return candidates.compactMap { $0 }.first { $0.hasPrefix("/") }.map {
      "\($0)/martlet/config.yaml"
    }
  }

  /// Whether the value of `cacert`, `cert` or `key` is PEM text rather than a path.
  package static func isInline(_ value: String) -> Bool { value.contains("-----BEGIN ") }

  /// The value of a setting; empty when it is missing.
  package subscript(_ name: String) -> String {
    get { settings.first { $0.name == name }?.value ?? "" }
    set {
      if let index = settings.firstIndex(where: { $0.name == name }) {
        settings[index].value = newValue
      } else {
        settings.append(Setting(name: name, value: newValue))
      }
    }
  }

  /// The certificate and the key, if the file contains both and they match.
  package var identity: CertifiedKey? {
    try? CertifiedKey(certificate: self["cert"], key: self["key"])
  }

  /// Checks the PEM texts in the file at `path`.
  package func checkCertificates(path: String) throws(Failure) {
    let certificate = self["cert"]
    let key = self["key"]
    guard certificate.isEmpty == key.isEmpty, Self.isInline(certificate) == Self.isInline(key)
    else {
      throw Failure(path, "cert and key must be given together, both as paths or both as PEM text")
    }
    do throws(TLSError) {
      if Self.isInline(self["cacert"]) {
        _ = try CertificateSummary(certificate: self["cacert"], name: "cacert")
      }
      if Self.isInline(certificate) {
        _ = try CertifiedKey(certificate: certificate, key: key, names: ("cert", "key"))
      }
    } catch {
      throw Failure(path, error.description)
    }
  }

  // MARK: Reading

  package init(reading path: String) throws(Failure) {
    let text: String
    do {
      text = try EditedFile.text(path)
    } catch {
      throw Failure(path, error.description)
    }
    try self.init(text, path: path)
  }

  /// Parses the text of a file; `path` is for messages.
  package init(_ text: String, path: String) throws(Failure) {
    let root: YAMLNode?
    do {
      root = try YAMLFile.compose(text).root
    } catch {
      throw Failure(path, line: error.line, "invalid YAML: \(error.reason)\(Self.hint(text))")
    }
    lines = text.split(omittingEmptySubsequences: false) { $0.isNewline }.map(String.init)
    if lines.last == "" { lines.removeLast() }
    guard let root, !root.isNull else { return }
    guard let mapping = root.mapping else {
      throw Failure(path, "expected a YAML mapping of flag names to values\(Self.hint(text))")
    }
    for entry in YAMLFile.entries(mapping) where !entry.value.isNull {
      let items = entry.value.list ?? [entry.value]
      let texts = items.compactMap(\.text)
      guard texts.count == items.count else {
        let reason = "\(entry.key.debugDescription) must be a single value or a list of values"
        throw Failure(path, line: entry.line, reason)
      }
      let value = texts.joined(separator: ",")
      settings.append(Setting(name: entry.key, value: value, line: entry.line))
    }
    original = settings
  }

  /// Explains a syntax error by the usual accidents of copying. The text is empty or begins with a space.
  private static func hint(_ text: String) -> String {
    if text.contains("```") { return " (remove the lines with ``` around the text)" }
    if TypographicMark.hasFalseBlank(text[...]) { return " (the file contains no-break spaces)" }
    return text.contains("\t") ? " (the file contains tabs; YAML requires spaces)" : ""
  }

  // MARK: Writing

  /// The lock for changing the file at `path`. Members on one machine may share the file, and martletctl replaces its
  /// certificate.
  package static func lockDirectory(of path: String) -> OpenFile? {
    let directory = try? OpenFile(reading: Files.parent(of: Files.followingLinks(path)))
    try? directory?.waitForLock()
    return directory
  }

  /// The settings in YAML. Comment lines and the layout of unchanged settings stay as they were read.
  package var text: String {
    let plain: String = settings.map(Self.yaml).joined()
    let edited: String = editedText
    // Not every YAML document can be edited line by line: it may have anchors, or be in flow style.
    if (try? AdminConfig(edited, path: ""))?.settings.map(Self.yaml).joined() == plain {
      return edited
    }
    return lines.filter { $0.hasPrefix("#") }.map { "\($0)\n" }.joined()
      + plain
  }

  private var editedText: String {
    var text = ""
    var replaced: Setting?
    for (index, line) in lines.enumerated() {
      if let setting = settings.first(where: { $0.line == index + 1 }) {
        replaced = original.contains(setting) ? nil : setting
        text += replaced.map(Self.yaml) ?? ""
      }
      if let replaced {
        // An indented comment after PEM text is part of the value.
        let isValue: Bool = Self.isInline(replaced.value) && !line.hasPrefix("#")
        let start: String.Index? =
          line.hasPrefix("#") ? line.startIndex : line.firstRange(of: " #")?.lowerBound
        if let start, !isValue { text += "\(TextList.trimmed(line[start...]))\n" }
      } else {
        text += "\(line)\n"
      }
    }
    return text + settings.filter { $0.line == 0 }.map(Self.yaml).joined()
  }

  private static func yaml(of setting: Setting) -> String {
    let name = setting.name.allSatisfy { $0.isLetter || $0 == "-" }
    let key = name ? setting.name : quoted(setting.name)
    if ["endpoints", memberURLs].contains(setting.name) {
      return "\(key):\n" + TextList.items(setting.value).map { "  - \(quoted($0))\n" }.joined()
    }
    guard isInline(setting.value) else { return "\(key): \(quoted(setting.value))\n" }
    let lines = setting.value.split(whereSeparator: \.isNewline)
    return "\(key): |\n" + lines.map { "  \(TextList.trimmed(String($0)))\n" }.joined()
  }

  private static func quoted(_ text: String) -> String {
    let escaped = text.unicodeScalars.map { scalar in
      if scalar == "\"" || scalar == "\\" { return "\\\(scalar)" }
      guard !(0x20...0x7e).contains(scalar.value) else { return String(scalar) }
      return "\\U" + Hex.encode(scalar.value)
    }
    return "\"\(escaped.joined())\""
  }
}

extension AdminConfig {
  /// The PEM text of `flag` in `file`.
  package static func storage(of flag: String, in file: String) -> PEMStorage {
    PEMStorage(path: file) { () throws(TLSError) in
      PEMDocument(try checked(file)[flag])
    } write: { document throws(TLSError) in
      var config: AdminConfig = try checked(file)
      config[flag] = document.text
      try PEMStorage.replace(file, with: config.text)
    }
  }

  private static func checked(_ file: String) throws(TLSError) -> AdminConfig {
    do {
      let config = try AdminConfig(reading: file)
      try config.checkCertificates(path: file)
      return config
    } catch {
      throw .unreadable(file: file, reason: error.description)
    }
  }

  /// Reads the PEM texts of `flags`, which are among `cacert` and `cert`, again.
  package static func reload(
    _ flags: [String],
    from file: String,
    into settings: inout ClientTLSSettings
  ) throws(TLSError) {
    let config: AdminConfig = try checked(file)
    // A half-written file must not make the client anonymous, or trust the system's authorities.
    if let missing = flags.first(where: { !AdminConfig.isInline(config[$0]) }) {
      throw .unreadable(file: file, reason: "\(missing) is no longer PEM text")
    }
    if flags.contains("cacert") { settings.authorities = config["cacert"] }
    if flags.contains("cert") { settings.identity = config.identity }
  }
}
