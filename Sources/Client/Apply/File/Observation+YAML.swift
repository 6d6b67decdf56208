import MartletKeyTools

extension Observation {
  /// YAML's bound for a key that is not marked by a question mark, with a margin.
  private static let simpleKeyBytesMax: Int = 1000

  /// The state as a file for `martletctl apply`. Equal states give the same text.
  package var yaml: String {
    var lines: [String] = [
      "# Passwords are not exported. Add password-file or password-env to each user who has one."
    ]
    lines += Self.section("roles", none: "{}", state.roles.sortedByKey.flatMap(Self.role))
    lines += Self.section("users", none: "{}", state.users.sortedByKey.flatMap(Self.user))
    if isMartlet {
      lines += Self.section("limits", none: "[]", state.limits.sortedByKey.map(Self.limit))
      lines += Self.section("settings", none: "{}", state.settings.sortedByKey.map(Self.setting))
    }
    return lines.joined(separator: "\n") + "\n"
  }

  private static func section(_ name: String, none: String, _ lines: [String]) -> [String] {
    lines.isEmpty ? ["\(name): \(none)"] : ["\(name):"] + lines.map { "  \($0)" }
  }

  private static func entry(_ name: Name, _ lines: [String]) -> [String] {
    let key: String = YAMLText.scalar(name.bytes)
    guard key.utf8.count > simpleKeyBytesMax else { return section(key, none: "{}", lines) }
    return ["? \(key)"] + section("", none: "{}", lines)
  }

  private static func role(_ name: Name, _ permissions: ClusterState.Permissions) -> [String] {
    let items: [String] = permissions.sortedByKey.map { span, access in
      item(span.fields.map { ($0.name, YAMLText.scalar($0.value)) } + [("access", "\(access)")])
    }
    return entry(name, items.isEmpty ? [] : section("permissions", none: "[]", items))
  }

  private static func user(_ name: Name, _ roles: Set<Name>) -> [String] {
    let list: String = roles.sorted().map { YAMLText.scalar($0.bytes) }.joined(separator: ", ")
    return entry(name, roles.isEmpty ? [] : ["roles: [\(list)]"])
  }

  private static func limit(_ subject: LimitSubject, _ values: LimitValues) -> String {
    item([(subject.kind.rawValue, YAMLText.scalar(subject.name.bytes))] + values.texts)
  }

  private static func setting(_ name: String, _ value: String) -> String {
    let text: String = ClusterState.text(ofSetting: name, value)
    // The reader takes these as text, and editors accept them as numbers.
    let isAmount: Bool = text.allSatisfy { $0.isASCII && ($0.isNumber || $0.isLetter) }
    let isPlain: Bool = isAmount && text.first?.isNumber == true && text.first != "0"
    return "\(name): \(isPlain ? text : YAMLText.scalar(Array(text.utf8)))"
  }

  private static func item(_ fields: [(name: String, value: String)]) -> String {
    "- {\(fields.map { "\($0.name): \($0.value)" }.joined(separator: ", "))}"
  }
}
