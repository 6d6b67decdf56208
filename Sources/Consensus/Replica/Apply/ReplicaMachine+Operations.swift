import MartletAuth
import MartletBase
import MartletInternalProto
import MartletLease
import MartletMVCC
import MartletMembership
import MartletProto

// The operations on leases, users, alarms, limits and versions that involve the store or have a response.
extension ReplicaMachine {
  // MARK: Leases

  func applyLeaseGrant(_ request: InternalRequest, header: ResponseHeader) {
    guard let grant: Etcdserverpb.LeaseGrantRequest.View = decoded(request) else { return }
    let hasOwner: Bool =
      !request.username.isEmpty && !request.isNameBorrowed && tables.featureLevel >= .teams
    if hasOwner, let limit = publisher.limits.exhaustedLimit(ofUser: request.username, leases) {
      refuse(request.handle, .limitExceeded)
      return explainLastFailure(to: request.handle) { limit.allowance(of: .leases) }
    }
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      let granted: StoredLease
      do throws(LeaseError) {
        granted = try leases.grant(
          LeaseID(grant.id),
          seconds: grant.ttl,
          to: hasOwner ? UserKey(request.username) : .none,
          at: context.index,
          now: now
        )
      } catch {
        throw RequestError(error)
      }
      header.write(revision: store.appliedRevision, into: &reply)
      reply.append(field: 2, varint: granted.id.rawValue)
      reply.append(field: 3, varint: granted.grantedSeconds)
    }
  }

  func applyLeaseRevoke(_ request: InternalRequest, header: ResponseHeader) {
    guard let revoke: Etcdserverpb.LeaseRevokeRequest.View = decoded(request) else { return }
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      let keys = leases.revoke(LeaseID(revoke.id)) { store.noteSteps($0) }
      guard let keys else { throw .leaseNotFound }
      delete(keys)
      header.write(revision: store.appliedRevision, into: &reply)
    }
  }

  func applyLeaseCheckpoint(_ request: InternalRequest, header: ResponseHeader) {
    guard let checkpoints: Etcdserverpb.LeaseCheckpointRequest.View = decoded(request) else {
      return
    }
    for checkpoint in checkpoints.checkpoints {
      leases.checkpoint(LeaseID(checkpoint.id), remainingSeconds: checkpoint.remainingTTL)
    }
    reply(to: request.handle) { header.write(revision: store.appliedRevision, into: &$0) }
  }

  func applyLeaseMaintenance(_ request: InternalRequest) {
    guard let due: Etcdserverpb.LeaseMaintenanceRequest.View = decoded(request) else { return }
    let asOf = LogIndex(due.appliedIndex)
    for checkpoint in due.checkpoints {
      leases.checkpoint(
        LeaseID(checkpoint.id),
        remainingSeconds: checkpoint.remainingTTL,
        asOf: asOf
      )
    }
    for lease in due.expired {
      if let limit = context.revisionMax, store.appliedRevision >= limit { break }
      let keys = leases.expire(LeaseID(lease), asOf: asOf) { store.noteSteps($0) }
      if let keys { delete(keys) }
    }
  }

  private func delete(_ keys: LeaseKeys) {
    keys.withKeys { store.delete($0) }
    keys.removeAll { store.noteSteps($0) }
  }

  // MARK: Users and roles

  /// Changes users or roles. Each of the responses has only a header.
  func applyAuth(
    _ operation: ReplicatedOperation,
    _ request: InternalRequest,
    header: ResponseHeader
  ) {
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      var changed = auth
      do {
        try changed.apply(operation, request.request)
        if changed != auth { tables.auth = changed }
      } catch let error as AuthError {
        throw RequestError(error)
      } catch {
        // A request that cannot be decoded changes nothing, the same way on every member.
      }
      header.write(revision: store.appliedRevision, into: &reply)
    }
  }

  /// Applies a log-in, which makes a token known to every member. The request names the user and the
  /// revision of the credentials that were checked. If they have changed since, the password may still be right, so
  /// the error is one that clients retry.
  func applyLogIn(_ request: InternalRequest, header: ResponseHeader) {
    guard
      let message = try? Etcdserverpb.InternalAuthenticateRequest(decoding: request.request)
    else { return }
    let user = auth.user(AuthName(request.username))
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      guard auth.isEnabled else { throw .authNotEnabled }
      guard let user else { throw .authenticationFailed }
      guard user.credentialRevision == request.authRevision else { throw .oldAuthRevision }
      let token = "\(message.simpleToken).\(context.index.rawValue)"
      publisher.loggedIn(LogIn(user: user, token: token), auth.revision)
      header.write(revision: store.appliedRevision, into: &reply)
      Etcdserverpb.AuthenticateResponse(token: token).encode(into: &reply)
    }
  }

  // MARK: Alarms, limits and downgrades

  func applyAlarm(_ request: InternalRequest, header: ResponseHeader) {
    guard let message = try? Etcdserverpb.AlarmRequest(decoding: request.request) else { return }
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      let (listed, raised) = try tables.apply(message)
      if raised?.type == .corrupt { tables.suspectBackup(at: context.index) }
      if let raised { noteCorruption(raised, request.corruption) }
      header.write(revision: store.appliedRevision, into: &reply)
      Etcdserverpb.AlarmResponse(alarms: listed.map(\.message)).encode(into: &reply)
    }
  }

  /// Keeps a corruption alarm about this member, or about the whole cluster, for the owner to log.
  private func noteCorruption(_ alarm: AlarmTable.Alarm, _ report: UnsafeRawBufferPointer) {
    guard alarm.type == .corrupt,
      alarm.memberID == configuration.memberID || alarm.memberID == .none
    else { return }
    let compared = report.isEmpty ? nil : try? Etcdserverpb.CorruptionReport(decoding: report)
    context.noteCorruption(of: alarm.memberID, compared)
    if alarm.memberID != .none { noteOwnAlarm(compared) }
    if alarm.memberID == .none, tables.featureLevel >= .safeguards { tables.mismatch = compared }
  }

  func applySetLimit(_ request: InternalRequest, header: ResponseHeader) {
    let message = try? Martletpb.SetLimitRequest(decoding: request.request)
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      let previous = tables.limits
      let response = try tables.apply(message)
      if tables.limits != previous { store.setLimits(tables.limits) }
      header.write(revision: store.appliedRevision, into: &reply)
      response.encode(into: &reply)
    }
  }

  func applySetSetting(_ request: InternalRequest, header: ResponseHeader) {
    let message = try? Martletpb.SetSettingRequest(decoding: request.request)
    let author = String(decoding: request.username, as: UTF8.self)
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      let response = try tables.apply(message, by: author)
      header.write(revision: store.appliedRevision, into: &reply)
      response.encode(into: &reply)
    }
  }

  func applyDowngrade(_ request: InternalRequest, header: ResponseHeader) {
    guard
      let message = try? Membershippb.DowngradeInfoSetRequest(decoding: request.request)
    else { return }
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      try tables.apply(message)
      header.write(revision: store.appliedRevision, into: &reply)
      let agreed = members.clusterVersion
      let version = agreed.isEmpty ? configuration.clusterVersion : agreed
      Etcdserverpb.DowngradeResponse(version: version).encode(into: &reply)
    }
  }
}

extension RequestError {
  init(_ error: LeaseError) {
    switch error {
    case .exists: self = .leaseExists
    case .notFound: self = .leaseNotFound
    case .timeToLiveTooLarge: self = .leaseTimeToLiveTooLarge
    }
  }
}
