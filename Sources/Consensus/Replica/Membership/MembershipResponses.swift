import MartletBase
package import MartletInternalProto
package import MartletMembership
package import MartletProto

extension MembershipChange {
  /// Encodes the response to this change. `members` is the table after it.
  func encodeResponse(
    header: Etcdserverpb.ResponseHeader,
    members: MemberTable,
    into reply: inout ByteWriter
  ) {
    let list = members.members.map { Etcdserverpb.Member($0) }
    switch kind {
    case .add, .addNamed:
      let added = members[memberID].map { Etcdserverpb.Member($0) }
      Etcdserverpb.MemberAddResponse(header: header, member: added, members: list)
        .encode(into: &reply)
    case .remove:
      Etcdserverpb.MemberRemoveResponse(header: header, members: list).encode(into: &reply)
    case .update:
      Etcdserverpb.MemberUpdateResponse(header: header, members: list).encode(into: &reply)
    case .promote:
      Etcdserverpb.MemberPromoteResponse(header: header, members: list).encode(into: &reply)
    }
  }
}

extension Etcdserverpb.Member {
  /// The member as clients see it.
  package init(_ member: Member) {
    self.init()
    id = member.id.rawValue
    name = member.name
    peerURLs = member.peerURLs
    clientURLs = member.clientURLs
    isLearner = member.isLearner
  }
}

extension Martletpb.ListedMember {
  /// The member with the properties that etcd's member list lacks.
  package init(_ member: Member) {
    self.init(
      member: Etcdserverpb.Member(member),
      isReadReplica: member.isReadReplica,
      reservedName: member.reservedName
    )
  }
}

extension Member {
  /// Reads a member from a peer's response.
  package init(_ message: Membershippb.Member) {
    self.init(
      id: MemberID(message.id),
      name: message.memberAttributes?.name ?? "",
      peerURLs: message.raftAttributes?.peerURLs ?? [],
      clientURLs: message.memberAttributes?.clientURLs ?? [],
      isLearner: message.raftAttributes?.isLearner ?? false,
      isReadReplica: message.raftAttributes?.isReadReplica ?? false,
      reservedName: message.raftAttributes?.reservedName ?? ""
    )
  }
}

extension Membershippb.Member {
  package init(_ member: Member) {
    self.init()
    id = member.id.rawValue
    raftAttributes = Membershippb.RaftAttributes(
      peerURLs: member.peerURLs,
      isLearner: member.isLearner,
      isReadReplica: member.isReadReplica,
      reservedName: member.reservedName
    )
    memberAttributes = Membershippb.Attributes(name: member.name, clientURLs: member.clientURLs)
  }
}
