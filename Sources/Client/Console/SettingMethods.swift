import MartletClient
import MartletJSON
import MartletKeyTools

/// The page's call about the cluster's settings.
enum SettingMethods {
  private static let availability = Availability(subject: "Cluster settings")

  static func all(_ store: ConsoleStore) -> [String: ConsoleMethod] {
    let settings = store.client.settings.withDeadline(store.connection.timeout)
    return [
      "settings": .call { (_: NoFields) in
        try await availability.explaining {
          let list = try await settings.list()
          return [
            "settings": .array(list.settings.map { json($0) }),
            "missing": .array(list.missingMembers.map { json($0) }),
            "isBackupPaused": .bool(list.isBackupPaused),
          ]
        }
      }
    ]
  }

  private static func json(_ setting: ClusterSettings.Setting) -> JSONValue {
    [
      "name": .string(setting.name), "value": setting.value.map { .string($0) },
      "author": setting.author.map { .string($0) },
      "time": setting.changeTimeMilliseconds.map { .integer($0) },
      "members": .array(setting.members.map { json($0) }),
    ]
  }

  private static func json(_ use: ClusterSettings.MemberValue) -> JSONValue {
    [
      "name": .string(use.memberName.isEmpty ? use.memberID.description : use.memberName),
      "value": .string(use.value), "source": .string(use.source.rawValue),
      "overrides": .bool(use.overridesSetting), "problem": use.problem.map { .string($0) },
    ]
  }

  private static func json(_ member: ClusterSettings.MissingMember) -> JSONValue {
    [
      "id": .string(member.id.description), "name": .string(member.name),
      "reason": .string(member.reason),
    ]
  }
}
