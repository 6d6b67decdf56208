import MartletAuth
import MartletEnrollment
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import Synchronization

/// The services Enrollment and Credentials of one event loop.
final class RegistrarService: EnrollmentService {
  private final class Tasks: Sendable {
    /// Renewals count for their user, so that no user can keep another one or an administrator waiting. The key of all
    /// other calls is nil.
    let counts = Mutex<[String?: Int]>([:])
  }

  private static let tasksMax = 64
  private static let renewalsPerUserMax = 4

  private let loop: RequestLoop
  private let reporter: ClusterReporter
  private let tasks = Tasks()

  init(loop: RequestLoop, _ reporter: ClusterReporter) {
    self.reporter = reporter
    self.loop = loop
  }

  func callCancelled(_ call: ServerCall) {}

  func authority(_ request: IncomingMessage<Martletpb.AuthorityRequest.View>, _ call: ServerCall) {
    serve(call) { call.respond(with: $0.authority) }
  }

  func join(_ request: IncomingMessage<Martletpb.JoinRequest.View>, _ call: ServerCall) {
    serve(call) { registrar throws(RPCStatus) in
      let request = Martletpb.JoinRequest(request.view)
      let invitation = try registrar.invitation(of: request)
      respondLater(call) { () async throws(RPCStatus) in
        try await registrar.join(request, invitation)
      }
    }
  }

  func invite(_ request: IncomingMessage<Martletpb.InviteRequest.View>, _ call: ServerCall) {
    let request = Martletpb.InviteRequest(request.view)
    respondToRoot(call) { (registrar, actor) async throws(RPCStatus) in
      try await registrar.invite(request, by: actor)
    }
  }

  func issueCertificate(
    _ request: IncomingMessage<Martletpb.IssueCertificateRequest.View>,
    _ call: ServerCall
  ) {
    let request = Martletpb.IssueCertificateRequest(request.view)
    respondToRoot(call) { (registrar, actor) async throws(RPCStatus) in
      try await registrar.issueCertificate(request, by: actor)
    }
  }

  func renewCertificate(
    _ request: IncomingMessage<Martletpb.RenewCertificateRequest.View>,
    _ call: ServerCall
  ) {
    serve(call) { registrar throws(RPCStatus) in
      guard let user = call.peerCommonName, let serial = call.peerSerial else {
        throw RPCStatus(.permissionDenied, "the connection has no client certificate to renew")
      }
      let request = Martletpb.RenewCertificateRequest(request.view)
      respondLater(call, renewing: user) {
        [member = loop.shared.local] () async throws(RPCStatus) in
        if let failure = await member.linearizableReadFailure() { throw RPCStatus(failure) }
        return try await registrar.renewCertificate(request, of: .init(user: user, serial: serial))
      }
    }
  }

  private func serve(_ call: ServerCall, _ body: (Registrar) throws(RPCStatus) -> Void) {
    guard let registrar = loop.shared.registrar else { return call.finish(Registrar.unmanaged) }
    do throws(RPCStatus) {
      try body(registrar)
    } catch {
      call.finish(error)
    }
  }

  /// Responds only if the caller is still an administrator when this member has caught up with a quorum. A member that is cut off
  /// would otherwise issue lasting credentials to a deleted user.
  private func respondToRoot<Response: Message & Sendable>(
    _ call: ServerCall,
    _ body: @escaping @Sendable (Registrar, Martletpb.Actor) async throws(RPCStatus) -> Response
  ) {
    guard let registrar = loop.shared.registrar else { return call.finish(Registrar.unmanaged) }
    loop.running.keep(call) { $0.isRoot }
    guard call.isActive else { return }
    let actor: Martletpb.Actor = loop.callers.actor(of: call)
    respondLater(call) { [member = loop.shared.local] () async throws(RPCStatus) -> Response in
      if let failure = await member.linearizableReadFailure() { throw RPCStatus(failure) }
      // The call has been ended by now if its user has lost the role, but the task continues.
      let auth = member.status.auth.current
      guard !auth.isEnabled || auth.user(AuthName(actor.user.utf8))?.isRoot == true else {
        throw RPCStatus(.permissionDenied)
      }
      return try await body(registrar, actor)
    }
  }

  /// Runs `body` in a task. The task continues when the call is cancelled, so the number of tasks has its own limit.
  private func respondLater<Response: Message & Sendable>(
    _ call: ServerCall,
    renewing user: String? = nil,
    _ body: @escaping @Sendable () async throws(RPCStatus) -> Response
  ) {
    let limit: Int = user == nil ? Self.tasksMax : Self.renewalsPerUserMax
    guard tasks.counts.withLock({ $0[user, default: 0] }) < limit else {
      return call.finish(.unavailable("too many enrollments are in progress"))
    }
    tasks.counts.withLock { $0[user, default: 0] += 1 }
    Task { [calls = loop.calls, id = call.id, tasks] in
      defer { tasks.counts.withLock { $0[user] = $0[user].flatMap { $0 > 1 ? $0 - 1 : nil } } }
      do throws(RPCStatus) {
        calls.respond(id, try await body())
      } catch {
        calls.finishCall(id, error)
      }
    }
  }
}

extension RegistrarService: CredentialsService {
  func listCertificates(
    _ request: IncomingMessage<Martletpb.ListCertificatesRequest.View>,
    _ call: ServerCall
  ) {
    respondToRoot(call) { (registrar, _) async throws(RPCStatus) in
      try await registrar.certificates()
    }
  }

  func listTokens(_ request: IncomingMessage<Martletpb.ListTokensRequest.View>, _ call: ServerCall)
  {
    respondToRoot(call) { (registrar, _) async throws(RPCStatus) in
      try await registrar.tokens()
    }
  }

  func revoke(_ request: IncomingMessage<Martletpb.RevokeRequest.View>, _ call: ServerCall) {
    let request = Martletpb.RevokeRequest(request.view)
    respondToRoot(call) { (registrar, actor) async throws(RPCStatus) in
      try await registrar.revoke(request, by: actor)
    }
  }

  func rotateAuthorities(
    _ request: IncomingMessage<Martletpb.RotateAuthoritiesRequest.View>,
    _ call: ServerCall
  ) {
    let request = Martletpb.RotateAuthoritiesRequest(request.view)
    respondToRoot(call) { (registrar, actor) async throws(RPCStatus) in
      try await registrar.rotate(request, by: actor)
    }
  }

  func retireAuthorities(
    _ request: IncomingMessage<Martletpb.RetireAuthoritiesRequest.View>,
    _ call: ServerCall
  ) {
    let request = Martletpb.RetireAuthoritiesRequest(request.view)
    respondToRoot(call) { (registrar, actor) async throws(RPCStatus) in
      try await registrar.retire(request, by: actor)
    }
  }

  func setRecoveryKey(
    _ request: IncomingMessage<Martletpb.SetRecoveryKeyRequest.View>,
    _ call: ServerCall
  ) {
    let request = Martletpb.SetRecoveryKeyRequest(request.view)
    respondToRoot(call) { (registrar, actor) async throws(RPCStatus) in
      try await registrar.setRecoveryKey(request, by: actor)
    }
  }

  func authorityStatus(
    _ request: IncomingMessage<Martletpb.AuthorityStatusRequest.View>,
    _ call: ServerCall
  ) {
    respondToRoot(call) { [reporter] (registrar, _) async throws(RPCStatus) in
      try await registrar.requireAuthorities()
      let result = await withCheckedContinuation { continuation in
        reporter.request { continuation.resume(returning: $0) }
      }
      let report = try result.mapError { RPCStatus($0) }.get()
      return Martletpb.AuthorityStatusResponse(header: report.header, report: report.authorities)
    }
  }
}
