import MartletJSON
import MartletKeyTools
import MartletProto

/// The page's call about the limits of prefixes, users and roles.
enum LimitMethods {
  private static let availability = Availability(subject: "Limits")

  static func all(_ store: ConsoleStore) -> [String: ConsoleMethod] {
    [
      "limits": .call { (_: NoFields) in
        try await availability.explaining {
          let response: Martletpb.ListLimitsResponse = try await store.connection.call(
            "Limits/ListLimits",
            Martletpb.ListLimitsRequest(),
            isRead: true
          )
          return [
            "limits": .array(response.limits.map { json($0) }),
            "missing": .array(response.missing.map { json($0) }),
          ]
        }
      }
    ]
  }

  private static func json(_ use: Martletpb.LimitUse) -> JSONValue {
    let limit = use.limit ?? .init()
    let values: [JSONValue.Field] = limit.subject.resources.map { resource in
      let pair: JSONValue = ["used": .integer(use[resource]), "max": .integer(limit[resource])]
      return (resource.rawValue, pair)
    }
    return .object(
      values + [
        ("subject", .string(limit.subject.noun)), ("name", .bytes(limit.name)),
        ("history", .integer(use.historyBytes)), ("rejections", .integer(use.rejections)),
      ]
    )
  }

  private static func json(_ member: Martletpb.MissingMember) -> JSONValue {
    [
      "id": .string(String(member.id, radix: 16)), "name": .string(member.name),
      "reason": .string(member.reason),
    ]
  }
}
