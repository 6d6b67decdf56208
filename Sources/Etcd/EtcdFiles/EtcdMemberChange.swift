import MartletBase
import MartletInternalProto
import MartletJSON
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica

/// The membership change in an entry of etcd's log.
enum EtcdMemberChange: Equatable {
  /// A member is added, removed or changed. Founders are added with their names.
  case membership(MembershipChange, name: String)
  /// A member publishes itself.
  case attributes(MemberID, name: String, clientURLs: [String])

  /// Reads an entry of the type `configurationType`: a `raftpb.ConfChange` whose context is a member as JSON.
  /// Returns nil when that is not what it is.
  init?(configuration data: UnsafeRawBufferPointer) {
    guard let message = try? Raftpb.ConfChange(decoding: data),
      let kind = UInt8(exactly: message.type.rawValue).flatMap(ConfChange.Kind.init(rawValue:)),
      message.nodeID != 0
    else { return nil }
    let id = MemberID(message.nodeID)
    func membership(_ kind: MembershipChange.Kind, name: String = "") -> EtcdMemberChange {
      .membership(MembershipChange(kind, id), name: name)
    }
    if kind == .removeNode {
      self = membership(.remove)
      return
    }
    guard let fields = try? JSONDocument.decode(EtcdMember.Fields.self, from: message.context)
    else { return nil }
    let peerURLs: [String] = fields.peerURLs ?? []
    switch kind {
    case .addVoter where fields.isPromote == true: self = membership(.promote)
    case .updateNode: self = membership(.update(peerURLs: peerURLs))
    default:
      self = membership(
        .add(peerURLs: peerURLs, isLearner: kind == .addLearner),
        name: fields.name ?? ""
      )
    }
  }

  /// Whether the change is one of those that found a cluster, as far as the entry shows it.
  var isFounding: Bool {
    guard case .membership(let change, let name) = self, case .add = change.kind else {
      return false
    }
    return !name.isEmpty
  }

  /// Whether etcd proposes this change only for a member that it has accepted.
  func provesMembership(of id: MemberID) -> Bool {
    switch self {
    case .attributes(let member, _, _): member == id
    case .membership(let change, _): change.memberID == id && change.kind == .promote
    }
  }

  /// Makes the change, or throws and leaves the table as it was.
  func make(in members: inout MemberTable) throws(RequestError) {
    switch self {
    case .attributes(let id, let name, let clientURLs):
      try? members.setAttributes(id, name: name, clientURLs: clientURLs)
    case .membership(let change, let name):
      try change.make(in: &members)
      guard !name.isEmpty else { return }
      try? members.setAttributes(change.memberID, name: name, clientURLs: [])
    }
  }
}
