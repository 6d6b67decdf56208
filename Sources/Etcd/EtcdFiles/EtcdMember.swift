import MartletBase
import MartletJSON
import MartletMembership

/// A member in the JSON form that etcd stores. The key of the record is the member's ID in hexadecimal
/// digits.
struct EtcdMember {
  /// The fields of a member. Each of etcd's records and log entries has some of them.
  struct Fields: Decodable {
    let id: UInt64?
    let name: String?
    let peerURLs: [String]?
    let clientURLs: [String]?
    let isLearner: Bool?
    let isPromote: Bool?
  }

  let member: Member

  init(_ member: Member) {
    self.member = member
  }

  /// Returns nil when the bytes are not a valid member.
  init?(_ bytes: UnsafeRawBufferPointer) {
    guard let fields = try? JSONDocument.decode(Fields.self, from: bytes), let id = fields.id else {
      return nil
    }
    member = Member(
      id: MemberID(id),
      name: fields.name ?? "",
      peerURLs: fields.peerURLs ?? [],
      clientURLs: fields.clientURLs ?? [],
      isLearner: fields.isLearner ?? false
    )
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
