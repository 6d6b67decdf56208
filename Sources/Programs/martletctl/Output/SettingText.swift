import MartletBase
import MartletClient
import MartletHealth
import MartletJSON

/// The output of the `setting` commands.
enum SettingText {
  /// One row for each group of members with the same value and source.
  static func table(_ list: ClusterSettings.List) -> TextTable {
    var table = TextTable(headings: ["NAME", "VALUE", "SOURCE", "MEMBERS"])
    for setting in list.settings {
      let groups = grouped(setting.members) { [$0.value, $0.source.rawValue] }
      for (members, key) in groups {
        let isAll: Bool = groups.count == 1 && list.missingMembers.isEmpty
        let row = [setting.name, key[0].isEmpty ? "-" : key[0], key[1], isAll ? "all" : members]
        table.rows.append(row.map { Wording.printable($0) })
      }
      if let value = setting.value, !setting.members.contains(where: { $0.source == .setting }) {
        table.rows.append([setting.name, value, "setting", "none"].map { Wording.printable($0) })
      }
    }
    return table
  }

  /// The table without borders.
  static func lines(_ list: ClusterSettings.List) -> [String] {
    let table: TextTable = table(list)
    return Columns.lines([table.headings] + table.rows)
  }

  /// About the members that do not follow `settings`, and those that have not responded.
  static func warnings(
    _ list: ClusterSettings.List,
    _ settings: [ClusterSettings.Setting]
  ) -> [String] {
    var lines: [String] = []
    for setting in settings {
      let failing = setting.members.filter { $0.problem != nil }
      for (members, problem) in grouped(failing, by: { $0.problem ?? "" }) {
        lines.append("\(setting.name) is not in effect at \(members): \(problem)")
      }
      for (members, value) in grouped(setting.members.filter(\.overridesSetting), by: \.value) {
        lines.append("the flag --\(setting.name)=\(value) takes precedence at \(members)")
      }
    }
    lines += list.missingMembers.map {
      "member \($0.name.isEmpty ? "\($0.id)" : $0.name) is not included: \($0.reason)"
    }
    return lines.map { "Warning: \(Wording.printable($0))" }
  }

  static func json(_ setting: ClusterSettings.Setting) -> JSONValue {
    let members: [JSONValue] = setting.members.map { member in
      var fields: [JSONValue.Field] = [
        ("id", .string("\(member.memberID)")), ("name", .string(member.memberName)),
        ("value", .string(member.value)), ("source", .string(member.source.rawValue)),
        ("overrides", .bool(member.overridesSetting)),
      ]
      if let problem = member.problem { fields.append(("problem", .string(problem))) }
      return .object(fields)
    }
    var fields: [JSONValue.Field] = [
      ("name", .string(setting.name)), ("value", setting.value.map { .string($0) } ?? .null),
    ]
    if let author = setting.author { fields.append(("author", .string(author))) }
    if let time = setting.changeTimeMilliseconds {
      fields.append(("changed", .string(Timestamp(milliseconds: time).description)))
    }
    return .object(fields + [("members", .array(members))])
  }

  /// The names of the members for each key, in the order of the first member.
  private static func grouped<Key: Equatable>(
    _ members: [ClusterSettings.MemberValue],
    by key: (ClusterSettings.MemberValue) -> Key
  ) -> [(members: String, key: Key)] {
    var keys: [Key] = []
    for member in members where !keys.contains(key(member)) { keys.append(key(member)) }
    return keys.map { wanted in
      (members.filter { key($0) == wanted }.map(\.memberName).joined(separator: ", "), wanted)
    }
  }
}
