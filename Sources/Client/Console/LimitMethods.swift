import MartletJSON
import MartletKeyTools
import MartletProto

/// The page's call about the limits of prefixes and users.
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
    func pair(_ used: Int64, _ max: Int64) -> JSONValue {
      ["used": .integer(used), "max": .integer(max)]
    }
    let limit = use.limit ?? .init()
    return [
      "isUser": .bool(limit.subject == .user), "name": .bytes(limit.name),
      "bytes": pair(use.bytes, limit.bytes), "keys": pair(use.keys, limit.keys),
      "rate": pair(use.rate, limit.rate), "watches": pair(use.watches, limit.watches),
      "rejections": .integer(use.rejections),
    ]
  }

  private static func json(_ member: Martletpb.MissingMember) -> JSONValue {
    [
      "id": .string(String(member.id, radix: 16)), "name": .string(member.name),
      "reason": .string(member.reason),
    ]
  }
}
