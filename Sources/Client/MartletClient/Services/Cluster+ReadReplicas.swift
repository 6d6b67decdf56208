import MartletProto
import MartletRPC

extension Cluster {
  /// A member that has not responded.
  public typealias MissingMember = ClusterSettings.MissingMember

  /// A member with the properties that etcd's member list lacks.
  public struct MemberDetails: Sendable {
    public var member: Member
    /// Whether it is a read replica, which `member` shows as a learner.
    public var isReadReplica: Bool
    /// The name under which it was added, which is known before it has started.
    public var reservedName: String?

    init(_ wire: Martletpb.ListedMember) {
      member = Member(wire.member ?? .init())
      isReadReplica = wire.isReadReplica
      reservedName = WireValues.optional(wire.reservedName)
    }
  }

  /// All members of a Martlet cluster, as the responding member knows them.
  public func memberDetails() async throws(ClientError) -> [MemberDetails] {
    let response = try await scope.call("Members/List", .read) {
      attempt async throws(RPCError) in
      try await MembersClient(attempt.client).list(.init(), options: attempt.options)
    }
    return response.members.map { MemberDetails($0) }
  }

  /// Adds a permanent non-voter that serves the whole API to a Martlet cluster. Returns the new member, and all members.
  /// Throws `other` if the name is invalid or taken.
  @discardableResult
  public func addReadReplica(
    name: String,
    peerURLs: [String]
  ) async throws(ClientError) -> (member: Member, list: MemberList) {
    let request = Martletpb.AddReadReplicaRequest(name: name, peerURLs: peerURLs)
    let response = try await scope.call("Members/AddReadReplica", .write) {
      attempt async throws(RPCError) in
      try await MembersClient(attempt.client).addReadReplica(request, options: attempt.options)
    }
    guard let member = response.member else { throw .malformed("the response contains no member") }
    return (Member(member), MemberList(response.header, response.members))
  }
}
