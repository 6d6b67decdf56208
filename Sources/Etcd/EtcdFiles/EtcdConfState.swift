import MartletBase
import MartletRaft

/// The Raft configuration in the JSON form that etcd 3.5 stores.
struct EtcdConfState {
  let state: ConfState

  init(_ state: ConfState) {
    self.state = state
  }

  /// Reads the lists of member IDs; the object has no other numbers and no text.
  init(decoding json: UnsafeRawBufferPointer) {
    let parts = String(decoding: json, as: UTF8.self).split(separator: "\"")
    func list(_ name: Substring) -> [MemberID] {
      let value = parts.drop { $0 != name }.dropFirst().first ?? ""
      return value.split { !$0.isNumber }.compactMap { UInt64($0) }.sorted().map { MemberID($0) }
    }
    state = ConfState(voters: list("voters"), learners: list("learners"))
  }

  var encoded: [UInt8] {
    var json = ByteWriter()
    json.append(text: #"{"voters":"#)
    append(state.voters, to: &json)
    if !state.learners.isEmpty {
      json.append(text: #","learners":"#)
      append(state.learners, to: &json)
    }
    json.append(text: #","auto_leave":false}"#)
    return Array(json.bytes)
  }

  private func append(_ members: [MemberID], to json: inout ByteWriter) {
    json.append(byte: UInt8(ascii: "["))
    for (place, member) in members.enumerated() {
      if place > 0 { json.append(byte: UInt8(ascii: ",")) }
      json.append(decimal: member.rawValue)
    }
    json.append(byte: UInt8(ascii: "]"))
  }
}
