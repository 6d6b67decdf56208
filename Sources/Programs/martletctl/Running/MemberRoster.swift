import MartletClient
import MartletHealth
import MartletKeyTools
import MartletProto

/// The members of a cluster, with their roles and reserved names where the server has such.
struct MemberRoster {
  let members: [Martletpb.ListedMember]
  let header: Etcdserverpb.ResponseHeader?

  /// The list as one member knows it, which needs no quorum.
  init(_ connection: Connection) async throws(ClientError) {
    do throws(ClientError) {
      let response: Martletpb.MembersListResponse =
        try await connection.call("Members/List", Martletpb.MembersListRequest(), isRead: true)
      members = response.members
      header = response.header
    } catch {
      guard error.isUnimplemented else { throw error }
      let response = try await connection.call(API.memberList)
      members = response.members.map { Martletpb.ListedMember(member: $0) }
      header = response.header
    }
  }

  /// Only the IDs and the names.
  init(_ cluster: ClusterView) {
    members = cluster.members.map {
      Martletpb.ListedMember(member: .init(id: $0.id, name: $0.name))
    }
    header = nil
  }

  /// Adds Martlet's own properties to the members of one of etcd's responses.
  static func extending(
    _ members: [Etcdserverpb.Member],
    _ connection: Connection
  ) async -> [Martletpb.ListedMember] {
    let known = members.contains(where: \.isLearner) ? try? await MemberRoster(connection) : nil
    return members.map { member in
      var listed = known?.members.first { $0.id == member.id } ?? Martletpb.ListedMember()
      listed.member = member
      return listed
    }
  }

  /// The member whose ID is `text` in hexadecimal, or else the one with that name. Throws if several have the name.
  func member(_ text: String) throws(Failure) -> Martletpb.ListedMember? {
    let parsed = GoText.parseUnsigned(text, radix: 16)
    if parsed.objection == nil, let found = members.first(where: { $0.id == parsed.value }) {
      return found
    }
    let named = members.filter { $0.isNamed(text) }
    guard named.count <= 1 else {
      let ids = named.map(\.hexID).joined(separator: ", ")
      throw .badArguments("several members are named \(GoText.quoted(text)); use an ID: \(ids)")
    }
    return named.first
  }

  /// Says that `text` names no member, and lists those that exist.
  func absence(of text: String) -> String {
    let known = members.map { $0.knownName.isEmpty ? $0.hexID : GoText.quoted($0.knownName) }
    return "no member is named \(GoText.quoted(text)); the members are "
      + known.sorted().joined(separator: ", ")
  }
}

extension Connection {
  /// The ID that an argument stands for. A hexadecimal number that is neither the ID nor the name of a member is
  /// returned as it is, so that the server rejects it. `complaint` words the parser's objection to anything else.
  func memberID(of text: String, complaint: (String) -> String) async throws -> UInt64 {
    let parsed = GoText.parseUnsigned(text, radix: 16)
    var roster: MemberRoster
    do throws(ClientError) {
      roster = try await MemberRoster(self)
    } catch {
      // The call that follows gives the error that scripts know, unless it would only wait again.
      guard parsed.objection == nil, !error.isUnavailable else { throw error }
      return parsed.value ?? 0
    }
    if let found = try roster.member(text) { return found.id }
    // The responding member may not have applied a recent addition yet.
    if (try? await call(API.memberList, .init(linearizable: true))) != nil {
      roster = try await MemberRoster(self)
      if let found = try roster.member(text) { return found.id }
    }
    guard let objection = parsed.objection else { return parsed.value ?? 0 }
    throw Failure(.badArguments, complaint(objection), detail: roster.absence(of: text))
  }
}

extension Martletpb.ListedMember {
  var id: UInt64 { member?.id ?? 0 }
  var hexID: String { String(id, radix: 16) }
  var peerURLs: [String] { member?.peerURLs ?? [] }
  var isStarted: Bool { member?.name.isEmpty == false }
  /// The published name, or the reserved one until the member has started.
  var knownName: String { isStarted ? member?.name ?? "" : reservedName }

  /// Whether the member has published or reserved the name.
  func isNamed(_ name: String) -> Bool {
    !name.isEmpty && [member?.name, reservedName].contains(name)
  }
}
