import MartletBase
import MartletJSON
import MartletRaft

/// The Raft configuration in the JSON form that etcd 3.5 stores.
struct EtcdConfState {
  let state: ConfState

  init(_ state: ConfState) {
    self.state = state
  }

  /// A list of member IDs that is missing or invalid counts as empty.
  init(decoding bytes: UnsafeRawBufferPointer) {
    let json = try? JSONObject(Array(bytes))
    func list(_ name: String) -> [MemberID] {
      let ids: [UInt64]? = try? json?.integers(name)
      return (ids ?? []).sorted().map { MemberID($0) }
    }
    state = ConfState(voters: list("voters"), learners: list("learners"))
  }

  var encoded: [UInt8] {
    func list(_ ids: [MemberID]) -> JSONValue { .array(ids.map { .integer($0.rawValue) }) }
    let json: JSONValue = [
      "voters": list(state.voters), "learners": state.learners.isEmpty ? nil : list(state.learners),
      "auto_leave": .bool(false),
    ]
    return json.encoded()
  }
}
