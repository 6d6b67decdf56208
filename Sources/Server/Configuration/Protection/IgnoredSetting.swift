import MartletFlags

/// A flag, variable or key of a file that the configuration was not made from.
struct IgnoredSetting {
  /// As the operator wrote it.
  let name: String
  /// The flag that it stands for, in any spelling.
  let meaning: String
  let text: String
  /// The configuration file in which the setting would apply; nil if it would as a variable.
  let file: String?

  /// Other names of a protection. etcd had the first two until 3.3.
  private static let synonyms: [String: String] = [
    "ca-file": "trusted-ca-file", "peer-ca-file": "peer-trusted-ca-file",
    "root-password-file": "root-password",
  ]

  /// The flag among `flags` that the setting asks for; nil if it is empty, false or the default.
  func request(among flags: [String]) -> String? {
    // Another flag is no misspelling.
    let names: [String] = flags + Self.synonyms.keys.sorted() + FlagTable.names
    guard let name = NearestName.find(misspelled: meaning, among: names) else { return nil }
    let flag: String = Self.synonyms[name] ?? name
    let isOn: Bool =
      !value.isEmpty && GoValue.bool(value) != false && value != FlagTable.flag(flag)?.defaultText
    return isOn && flags.contains(flag) ? flag : nil
  }

  /// Whether the setting says something else than `effective`, the value of the flag that it asks for. The order of a
  /// list does not matter. etcd ignores an old name beside the new one, and scripts use such names for their clients.
  func contradicts(_ effective: String) -> Bool {
    guard NearestName.find(misspelled: meaning, among: Self.synonyms.keys.sorted()) == nil else {
      return false
    }
    return Set(TextList.items(value)) != Set(TextList.items(effective))
  }

  private var value: String {
    let text: String = TextList.trimmed(text)
    return EnvironmentText.unquoted(text) ?? text
  }

  /// Where `flag` has to be set instead.
  func place(of flag: String) -> String {
    if let file, FlagTable.flag(flag) != nil { return "\(flag) in \(file)" }
    return FlagEnvironment.variable(for: flag, prefix: "ETCD_")
  }
}
