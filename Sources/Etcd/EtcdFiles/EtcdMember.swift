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
    var json = ByteWriter()
    json.append(text: #"{"id":"#)
    json.append(decimal: member.id.rawValue)
    json.append(text: #","peerURLs":"#)
    append(member.peerURLs, to: &json)
    if member.isLearner { json.append(text: #","isLearner":true"#) }
    if !member.name.isEmpty {
      json.append(text: #","name":"#)
      json.append(quoted: member.name)
    }
    if !member.clientURLs.isEmpty {
      json.append(text: #","clientURLs":"#)
      append(member.clientURLs, to: &json)
    }
    json.append(byte: UInt8(ascii: "}"))
    return Array(json.bytes)
  }

  private func append(_ urls: [String], to json: inout ByteWriter) {
    json.append(byte: UInt8(ascii: "["))
    for (place, url) in urls.enumerated() {
      if place > 0 { json.append(byte: UInt8(ascii: ",")) }
      json.append(quoted: url)
    }
    json.append(byte: UInt8(ascii: "]"))
  }
}
