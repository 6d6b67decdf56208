import Logging
import MartletAuth
import MartletBase
import MartletBcrypt
import MartletEnrollment
import MartletInternalProto
import MartletMVCC
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads
import NIOCore

/// The Auth and Passwords services of one event loop: users, roles, log-ins.
///
/// Passwords do not leave this member: proposals hold their hashes, which `PasswordHasher` makes on threads
/// of its own. `MethodAccess` has checked before that the caller is root, so no password is hashed for
/// anybody else. The same is checked again when the entry is applied.
final class AccountService: AuthService, PasswordsService, @unchecked Sendable {
  // Sendable so that other threads can hand it back to its event loop; it is used on that loop only.
  let loop: RequestLoop
  var shared: MemberContext { loop.shared }
  /// The logins and password hashes in progress. Cancelling a call sets its flag, which prevents
  /// the work from starting.
  private var jobs: [CallID: CancellationFlag] = [:]

  init(loop: RequestLoop) {
    self.loop = loop
  }

  func callCancelled(_ call: ServerCall) {
    loop.eventLoop.assertInEventLoop()
    jobs.removeValue(forKey: call.id)?.set()
    loop.proposals.streamAnswers[call.id] = nil
    loop.responder.callCancelled(call.id)
  }

  // MARK: Log-ins

  func authStatus(
    _ request: IncomingMessage<Etcdserverpb.AuthStatusRequest.View>,
    _ call: ServerCall
  ) {
    whenUpToDate(call) { [self] call in
      let state = loop.callers.state
      var response = Etcdserverpb.AuthStatusResponse()
      response.header = shared.responseHeader
      response.enabled = state.isEnabled
      response.authRevision = state.revision
      call.respond(with: response)
    }
  }

  func authenticate(
    _ request: IncomingMessage<Etcdserverpb.AuthenticateRequest.View>,
    _ call: ServerCall
  ) {
    let name = AuthName(request.view.name)
    let password = [UInt8](request.view.password)
    afterBaseline(call) { [self] call in
      let state = loop.callers.state
      guard state.isEnabled else { return call.finish(RPCStatus(.authNotEnabled)) }
      // A name that is not UTF-8 may be stored unchanged, or percent-encoded.
      let user = state.user(name) ?? state.user(AuthState.importedName(name))
      let shared = shared
      hashing(call) {
        let isRight = shared.passwords.matches(password, user?.passwordHash)
        if user?.hasNoPassword == true {
          return { $0.finish(RPCStatus(.unknown, .loginWithoutPassword)) }
        }
        guard isRight, let user else {
          return { $0.finish(RPCStatus(.authenticationFailed)) }
        }
        return { [self] in assignToken(user, state, $0) }
      }
    }
  }

  /// Like `whenUpToDate`, and waits for the entry `baseline`, which would invalidate a login in progress. The first
  /// leader after a take-over proposes it within one tick.
  private func afterBaseline(_ call: ServerCall, _ body: @escaping @Sendable (ServerCall) -> Void) {
    whenUpToDate(call) { [self] call in
      guard shared.status.awaitsBaseline else { return body(call) }
      let id = call.id
      loop.eventLoop.scheduleTask(in: .milliseconds(10)) {
        if let call = self.loop.calls.call(id) { self.afterBaseline(call, body) }
        self.loop.calls.flush()
      }
    }
  }

  private func assignToken(_ user: AuthUser, _ state: AuthState, _ call: ServerCall) {
    if case .simple = shared.tokens, shared.status.needsReadConfirmation {
      return proposeToken(user, call)
    }
    let loop = loop
    let shared = shared
    let id = call.id
    Task {
      do throws(SignedTokens.Failure) {
        var response = Etcdserverpb.AuthenticateResponse()
        response.token = try shared.tokens.assign(user, in: state)
        response.header = shared.responseHeader
        loop.calls.respond(id, response)
      } catch {
        shared.logger.error("failed to generate a token", metadata: ["cause": "\(error)"])
        loop.calls.finishCall(id, RPCStatus(.internal, "etcdserver: failed to generate a token"))
      }
    }
  }

  /// Makes a token by a log entry, because in a cluster of several members each has to know it.
  private func proposeToken(_ user: AuthUser, _ call: ServerCall) {
    let request = Etcdserverpb.InternalAuthenticateRequest(
      name: String(decoding: user.name, as: UTF8.self),
      simpleToken: SimpleTokens.makeLetters()
    )
    let proposer = Proposer(username: user.name, authRevision: user.credentialRevision)
    request.encoded().withUnsafeBytes { loop.proposals.send(.authenticate, $0, call, as: proposer) }
  }

  // MARK: Changes without a password

  func authEnable(
    _ request: IncomingMessage<Etcdserverpb.AuthEnableRequest.View>,
    _ call: ServerCall
  ) {
    propose(.authEnable, request.bytes, call)
  }

  func authDisable(
    _ request: IncomingMessage<Etcdserverpb.AuthDisableRequest.View>,
    _ call: ServerCall
  ) {
    propose(.authDisable, request.bytes, call)
  }

  func userDelete(
    _ request: IncomingMessage<Etcdserverpb.AuthUserDeleteRequest.View>,
    _ call: ServerCall
  ) {
    let name = String(decoding: request.view.name, as: UTF8.self)
    let actor: Martletpb.Actor = loop.callers.actor(of: call)
    propose(.authUserDelete, [UInt8](request.bytes), call) { registrar async throws(RPCStatus) in
      try await registrar.revokeCredentials(ofDeparting: name, by: actor)
    }
  }

  func userGrantRole(
    _ request: IncomingMessage<Etcdserverpb.AuthUserGrantRoleRequest.View>,
    _ call: ServerCall
  ) {
    let name = String(decoding: request.view.user, as: UTF8.self)
    propose(.authUserGrantRole, [UInt8](request.bytes), call, empowering: name)
  }

  func userRevokeRole(
    _ request: IncomingMessage<Etcdserverpb.AuthUserRevokeRoleRequest.View>,
    _ call: ServerCall
  ) {
    propose(.authUserRevokeRole, request.bytes, call)
  }

  func roleAdd(
    _ request: IncomingMessage<Etcdserverpb.AuthRoleAddRequest.View>,
    _ call: ServerCall
  ) {
    propose(.authRoleAdd, request.bytes, call)
  }

  func roleDelete(
    _ request: IncomingMessage<Etcdserverpb.AuthRoleDeleteRequest.View>,
    _ call: ServerCall
  ) {
    propose(.authRoleDelete, request.bytes, call)
  }

  func roleGrantPermission(
    _ request: IncomingMessage<Etcdserverpb.AuthRoleGrantPermissionRequest.View>,
    _ call: ServerCall
  ) {
    changePermission(.authRoleGrantPermission, request.bytes, call)
  }

  func roleRevokePermission(
    _ request: IncomingMessage<Etcdserverpb.AuthRoleRevokePermissionRequest.View>,
    _ call: ServerCall
  ) {
    changePermission(.authRoleRevokePermission, request.bytes, call)
  }

  private func changePermission(
    _ operation: ReplicatedOperation,
    _ bytes: UnsafeRawBufferPointer,
    _ call: ServerCall
  ) {
    let change = PermissionChange(operation, bytes, on: loop)
    propose(operation, bytes, call)
    change?.follow(call.id)
  }

  private func propose(
    _ operation: ReplicatedOperation,
    _ bytes: UnsafeRawBufferPointer,
    _ call: ServerCall
  ) {
    guard bytes.count <= shared.settings.requestBytesMax else {
      return call.finish(RPCStatus(.requestTooLarge))
    }
    guard
      AccountBudget.admits(
        operation,
        bytes: bytes.count,
        to: loop.callers.state,
        memory: shared.settings.memory
      )
    else {
      return call.finish(RPCStatus(.noSpace, details: AccountBudget.refusalDetails))
    }
    loop.proposals.send(operation, bytes, call)
  }

  // MARK: Changes that concern certificates and join tokens

  /// Proposes a request that must not make the former credentials of `user` valid again.
  private func propose(
    _ operation: ReplicatedOperation,
    _ bytes: [UInt8],
    _ call: ServerCall,
    empowering user: String
  ) {
    propose(operation, bytes, call) { registrar async throws(RPCStatus) in
      try await registrar.revokeFormerCredentials(of: user)
    }
  }

  /// A managed member proposes the request only if `revoke` succeeds, which it runs when it has caught up with a quorum.
  private func propose(
    _ operation: ReplicatedOperation,
    _ bytes: [UInt8],
    _ call: ServerCall,
    after revoke: @escaping @Sendable (Registrar) async throws(RPCStatus) -> Void
  ) {
    guard let registrar = shared.registrar else {
      return bytes.withUnsafeBytes { propose(operation, $0, call) }
    }
    whenUpToDate(call) { [self] call in
      do throws(RequestError) {
        // The caller may have lost the role in the meantime.
        if try loop.callers.managementAccess(of: call)?.isRoot == false { throw .permissionDenied }
      } catch {
        return call.finish(RPCStatus(error))
      }
      Task { [self, id = call.id] in
        do throws(RPCStatus) {
          try await revoke(registrar)
        } catch {
          return loop.calls.finishCall(id, error)
        }
        loop.eventLoop.execute { [self] in
          if let call = loop.calls.call(id) {
            bytes.withUnsafeBytes { propose(operation, $0, call) }
          }
          loop.calls.flush()
        }
      }
    }
  }

  // MARK: Changes with a password

  func userAdd(
    _ request: IncomingMessage<Etcdserverpb.AuthUserAddRequest.View>,
    _ call: ServerCall
  ) {
    var message = Etcdserverpb.AuthUserAddRequest()
    message.name = String(decoding: request.view.name, as: UTF8.self)
    if message.name.isEmpty { return call.finish(RPCStatus(.userEmpty)) }
    if request.view.options?.noPassword == true {
      message.options = Authpb.UserAddOptions(noPassword: true)
      return propose(.authUserAdd, message.encoded(), call, empowering: message.name)
    }
    withHash(of: [UInt8](request.view.password), call) { [self, message] hash, call in
      var message = message
      message.hashedPassword = hash
      propose(.authUserAdd, message.encoded(), call, empowering: message.name)
    }
  }

  func userChangePassword(
    _ request: IncomingMessage<Etcdserverpb.AuthUserChangePasswordRequest.View>,
    _ call: ServerCall
  ) {
    var message = Etcdserverpb.AuthUserChangePasswordRequest()
    message.name = String(decoding: request.view.name, as: UTF8.self)
    let password = [UInt8](request.view.password)
    // As in etcd, the call succeeds without effect for a user who has no password, unless the client asks for an error.
    guard call.header(named: "martlet-require-password") != nil else {
      return changePassword(message, to: password, call)
    }
    whenUpToDate(call) { [self, message] call in
      guard loop.callers.state.user(AuthName(message.name.utf8))?.hasNoPassword != true else {
        return call.finish(RPCStatus(.failedPrecondition, .userWithoutPassword))
      }
      changePassword(message, to: password, call)
    }
  }

  private func changePassword(
    _ message: Etcdserverpb.AuthUserChangePasswordRequest,
    to password: [UInt8],
    _ call: ServerCall
  ) {
    withHash(of: password, call) { [self] hash, call in
      var message = message
      message.hashedPassword = hash
      message.encoded().withUnsafeBytes { propose(.authUserChangePassword, $0, call) }
    }
  }

  func checkPassword(
    _ request: IncomingMessage<Martletpb.CheckPasswordRequest.View>,
    _ call: ServerCall
  ) {
    let name = AuthName(request.view.user)
    // The rest of a longer password would not count, and would only wait in memory.
    let password = [UInt8](request.view.password.prefix(Bcrypt.passwordBytesMax))
    whenUpToDate(call) { [self] call in
      guard let user = loop.callers.state.user(name) else {
        return call.finish(RPCStatus(.userNotFound))
      }
      guard !user.hasNoPassword else {
        return call.respond(with: Martletpb.CheckPasswordResponse(hasNoPassword: true))
      }
      hashing(call) { [passwords = shared.passwords] in
        let matches: Bool = passwords.matches(password, user.passwordHash)
        return { $0.respond(with: Martletpb.CheckPasswordResponse(matches: matches)) }
      }
    }
  }

  /// Checks a new password, and calls `body` on the event loop with its `PasswordField`.
  private func withHash(
    of password: [UInt8],
    _ call: ServerCall,
    _ body: @escaping @Sendable (_ hash: String, ServerCall) -> Void
  ) {
    // An empty password gets no hash, so that the user cannot log in.
    guard !password.isEmpty else { return body("", call) }
    guard password.count <= Bcrypt.passwordBytesMax else {
      return call.finish(
        .invalidArgument(
          "etcdserver: a password cannot be longer than \(Bcrypt.passwordBytesMax) bytes"
        )
      )
    }
    guard !password.contains(0) else {
      return call.finish(.invalidArgument("etcdserver: a password cannot contain a zero byte"))
    }
    let passwords = shared.passwords
    hashing(call) {
      guard let hash = passwords.hash(password) else {
        return { $0.finish(RPCStatus(.internal, "etcdserver: failed to hash the password")) }
      }
      return { body(PasswordField.text(of: hash), $0) }
    }
  }

  /// Runs `work` on a hashing thread. The closure that it returns is then called on the event loop with the
  /// call.
  private func hashing(
    _ call: ServerCall,
    _ work: @escaping @Sendable () -> @Sendable (ServerCall) -> Void
  ) {
    loop.eventLoop.assertInEventLoop()
    let id = call.id
    let cancellation = CancellationFlag()
    jobs[id] = cancellation
    call.enter(.authenticate)
    let submitted = shared.passwords.submit { [self] in
      if cancellation.isSet { return }
      let answer = work()
      loop.eventLoop.execute {
        self.jobs[id] = nil
        if let call = self.loop.calls.call(id) {
          call.enter(.process, at: SystemTime.monotonicNanoseconds)
          answer(call)
        }
        self.loop.calls.flush()
      }
    }
    if !submitted {
      jobs[id] = nil
      call.finish(RPCStatus(.tooManyRequests))
    }
  }
}
