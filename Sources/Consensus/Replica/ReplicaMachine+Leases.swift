import MartletBase
import MartletLease
import MartletMVCC
import MartletProto

// Applies the log's entries about leases.
extension ReplicaMachine {
  func applyLeaseGrant(_ request: InternalRequest, header: ResponseHeader) {
    guard let grant: Etcdserverpb.LeaseGrantRequest.View = decoded(request) else { return }
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      let granted: StoredLease
      do throws(LeaseError) {
        granted = try leases.grant(
          LeaseID(grant.id),
          seconds: grant.ttl,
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
