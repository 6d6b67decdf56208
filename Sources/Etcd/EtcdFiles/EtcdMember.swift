import MartletBase
import MartletJSON
import MartletMembership

/// A member in the JSON form that etcd stores. The key of the record is the member's ID in hexadecimal
/// digits.
struct EtcdMember {
  let member: Member

  init(_ member: Member) {
    self.member = member
  }

  /// Returns nil when the bytes are not a valid member.
  init?(_ bytes: UnsafeRawBufferPointer) {
    guard let json = try? JSONObject(Array(bytes)), let id: UInt64 = try? json.integer("id"),
      let member = try? Member(
        id: MemberID(id),
        name: json.text("name") ?? "",
        peerURLs: json.texts("peerURLs") ?? [],
        clientURLs: json.texts("clientURLs") ?? [],
        isLearner: json.bool("isLearner") ?? false
      )
    else { return nil }
    self.member = member
  }

  var encoded: [UInt8] {
    let json: JSONValue = [
      "id": .integer(member.id.rawValue), "peerURLs": .strings(member.peerURLs),
      "isLearner": member.isLearner ? .bool(true) : nil,
      "name": member.name.isEmpty ? nil : .string(member.name),
      "clientURLs": member.clientURLs.isEmpty ? nil : .strings(member.clientURLs),
    ]
    return json.encoded()
  }
}
