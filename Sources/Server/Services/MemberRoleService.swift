import MartletBase
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

/// The Members service of one event loop.
final class MemberRoleService: MembersService {
  private let loop: RequestLoop

  init(loop: RequestLoop) {
    self.loop = loop
  }

  func callCancelled(_ call: ServerCall) {}

  func list(_ request: IncomingMessage<Martletpb.MembersListRequest.View>, _ call: ServerCall) {
    var response = Martletpb.MembersListResponse()
    response.header = loop.shared.local.memberHeader
    response.members = loop.shared.status.memberList.members.map { Martletpb.ListedMember($0) }
    call.respond(with: response)
  }

  /// Needs no strict reconfiguration check, since a read replica never counts towards a quorum.
  func addReadReplica(
    _ request: IncomingMessage<Martletpb.AddReadReplicaRequest.View>,
    _ call: ServerCall
  ) {
    let message = Martletpb.AddReadReplicaRequest(request.view)
    let change: MembershipChange
    do throws(RequestError) {
      guard Member.isValidName(message.name) else { throw .badMemberName }
      let urls = try ClusterMemberService.peerURLs(message.peerURLs)
      change = MembershipChange(
        .addNamed(name: message.name, peerURLs: urls, isReadReplica: true),
        MemberID(UInt64.random(in: 1 ... .max))
      )
    } catch {
      return call.finish(RPCStatus(error))
    }
    let loop = loop
    let id = call.id
    let local = loop.shared.local
    Task {
      do throws(RPCStatus) {
        let response = try await MemberRoleService.add(change, at: local)
        loop.calls.respond(id, response)
      } catch {
        loop.calls.finishCall(id, error)
      }
    }
  }

  private static func add(
    _ change: MembershipChange,
    at local: LocalMember
  ) async throws(RPCStatus) -> Etcdserverpb.MemberAddResponse {
    do throws(RequestError) {
      try await local.change(change)
    } catch {
      throw RPCStatus(error)
    }
    let members = local.status.memberList
    guard let added = members[change.memberID] else { throw RPCStatus(.memberNotFound) }
    return Etcdserverpb.MemberAddResponse(
      header: local.memberHeader,
      member: Etcdserverpb.Member(added),
      members: members.members.map { Etcdserverpb.Member($0) }
    )
  }
}
