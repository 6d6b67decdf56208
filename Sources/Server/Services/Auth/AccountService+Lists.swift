import MartletAuth
import MartletBase
import MartletMVCC
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica

// The Auth service's calls that read users and roles. Lists are sorted by name, as they are in the state.
extension AccountService {
  func userGet(
    _ request: IncomingMessage<Etcdserverpb.AuthUserGetRequest.View>,
    _ call: ServerCall
  ) {
    let name = AuthName(request.view.name)
    answerWhenUpToDate(call) { [self] (state, caller) throws(RequestError) in
      // Users may look at themselves, and only root at others.
      if let caller, !caller.isRoot, caller.name != name { throw .permissionDenied }
      guard let user = state.user(name) else { throw .userNotFound }
      return Etcdserverpb.AuthUserGetResponse(
        header: shared.responseHeader,
        roles: user.roles.map { String(decoding: $0, as: UTF8.self) }
      )
    }
  }

  func userList(
    _ request: IncomingMessage<Etcdserverpb.AuthUserListRequest.View>,
    _ call: ServerCall
  ) {
    answerWhenUpToDate(call) { [self] (state, caller) throws(RequestError) in
      if let caller, !caller.isRoot { throw .permissionDenied }
      return Etcdserverpb.AuthUserListResponse(
        header: shared.responseHeader,
        users: state.users.map { String(decoding: $0.name, as: UTF8.self) }
      )
    }
  }

  func roleGet(
    _ request: IncomingMessage<Etcdserverpb.AuthRoleGetRequest.View>,
    _ call: ServerCall
  ) {
    let name = AuthName(request.view.role)
    answerWhenUpToDate(call) { [self] (state, caller) throws(RequestError) in
      // Apart from root, only users who have the role may look at it.
      if let caller, !caller.isRoot, !caller.roles.contains(name) { throw .permissionDenied }
      guard let role = state.role(name) else { throw .roleNotFound }
      return Etcdserverpb.AuthRoleGetResponse(
        header: shared.responseHeader,
        perm: role.permissions.map { Authpb.Permission($0) }
      )
    }
  }

  func roleList(
    _ request: IncomingMessage<Etcdserverpb.AuthRoleListRequest.View>,
    _ call: ServerCall
  ) {
    answerWhenUpToDate(call) { [self] (state, caller) throws(RequestError) in
      if let caller, !caller.isRoot { throw .permissionDenied }
      return Etcdserverpb.AuthRoleListResponse(
        header: shared.responseHeader,
        roles: state.roles.map { String(decoding: $0.name, as: UTF8.self) }
      )
    }
  }

  /// Calls `body` on the event loop once the users and roles known here are current: the read is
  /// linearizable. A standby uses those that it has.
  func whenUpToDate(_ call: ServerCall, _ body: @escaping @Sendable (ServerCall) -> Void) {
    guard shared.status.needsReadConfirmation else { return body(call) }
    loop.reads.whenLinearizable(.onLoop(body), call)
  }

  /// Answers with the response that `body` makes from the current state, for the caller's user, which is nil while
  /// authentication is off.
  private func answerWhenUpToDate<Response: Message>(
    _ call: ServerCall,
    _ body: @escaping @Sendable (AuthState, AuthUser?) throws(RequestError) -> Response
  ) {
    whenUpToDate(call) { [self] call in
      do throws(RequestError) {
        let caller = try loop.callers.caller(of: call)
        let state = loop.callers.state
        let user = caller.flatMap { state.user($0.name) }
        if caller != nil && user == nil { throw .userNotFound }
        let response = try body(state, user)
        call.respond(with: response)
      } catch {
        call.finish(RPCStatus(error))
      }
    }
  }
}
