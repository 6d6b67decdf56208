import MartletBase
import MartletJSON
import MartletRaft

/// The Raft configuration in the JSON form that etcd 3.5 stores.
struct EtcdConfState {
  private struct Fields: Decodable {
    let voters: [UInt64]?
    let learners: [UInt64]?
  }

  let state: ConfState

  init(_ state: ConfState) {
    self.state = state
  }

  /// An invalid record has no members.
  init(decoding bytes: UnsafeRawBufferPointer) {
    let fields: Fields? = try? JSONDocument.decode(Fields.self, from: bytes)
    func list(_ ids: [UInt64]?) -> [MemberID] { (ids ?? []).sorted().map { MemberID($0) } }
    state = ConfState(voters: list(fields?.voters), learners: list(fields?.learners))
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
