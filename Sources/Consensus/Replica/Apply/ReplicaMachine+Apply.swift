import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft

// During an upgrade, members of two releases apply the same entries and must reach the same state. So
// the effect of an entry, and the reasons to refuse it here, must not change: a new check of a request
// belongs before its proposal, and a new operation needs a new `FeatureLevel`.
extension ReplicaMachine {
  /// Applies one committed entry. The caller has begun a batch of the store. Throws, and changes nothing, when the entry
  /// needs a later release.
  func apply(_ entry: Entry) throws(ReplicaFailure) {
    try apply(entry, InternalRequest(of: entry, epoch: configuration.epoch))
  }

  /// The same for a caller that has read the entry's request.
  func apply(_ entry: Entry, _ request: InternalRequest?) throws(ReplicaFailure) {
    context.begin(entry)
    switch entry.payload {
    case .empty:
      break
    case .normal(let bytes):
      let failure: ReplicaFailure? = bytes.withUnsafeBytes { bytes in
        if let requirement = FeatureLevel.Requirement(entry: bytes) { return apply(requirement) }
        return request.flatMap { apply($0) }
      }
      if let failure { throw failure }
    case .configuration(let change):
      apply(change)
      Raftpb.ConfChangeV2(change).encoded().withUnsafeBytes { noteInHash(.max, $0, []) }
      publisher.publish(tables)
    }
    if tables.featureLevel >= .safeguards { tables.terms.note(entry) }
  }

  private func apply(_ request: InternalRequest) -> ReplicaFailure? {
    if tables.note(stamp: request.time) { publisher.publish(tables) }
    guard let operation = request.operation else {
      return request.unknownField.map { .unknownOperation($0, entry: context.index) }
    }
    context.meter?.willApply(operation)
    let previous = store.appliedRevision
    apply(operation, request)
    noteOrigin(of: operation, request, after: previous)
    if let detail = hashDetail(operation) {
      let kind = UInt8(truncatingIfNeeded: operation.rawValue)
      noteInHash(kind, request.request, detail, hasFailed: context.hasFailed)
      publisher.publish(tables)
    }
    context.meter?.didApply(isSuccess: !context.hasFailed)
    return nil
  }

  private func apply(_ operation: ReplicatedOperation, _ request: InternalRequest) {
    let header = ResponseHeader(
      clusterID: tables.members.clusterID,
      memberID: configuration.memberID,
      raftTerm: raft.term
    )
    do throws(RequestError) {
      try authorize(operation, request)
      try checkCapacity(operation, request)
    } catch {
      return refuse(request.handle, error)
    }
    switch operation {
    case .put:
      applyToStore(request) { (view: Etcdserverpb.PutRequest.View, reply) throws(StoreError) in
        try store.put(
          view,
          header: header,
          reply: &reply,
          pairBytesMax: context.pairBytesMax(for: request)
        )
      }
    case .deleteRange:
      applyToStore(request) {
        (view: Etcdserverpb.DeleteRangeRequest.View, reply) throws(StoreError) in
        try store.deleteRange(
          view,
          header: header,
          reply: &reply,
          pairBytesMax: context.pairBytesMax(for: request)
        )
      }
    case .txn:
      applyToStore(request) { (view: Etcdserverpb.TxnRequest.View, reply) throws(StoreError) in
        try store.txn(
          view,
          header: header,
          reply: &reply,
          pairBytesMax: context.pairBytesMax(for: request)
        )
      }
    case .compaction:
      applyCompaction(request, header: header)
    case .leaseGrant:
      applyLeaseGrant(request, header: header)
    case .leaseRevoke:
      applyLeaseRevoke(request, header: header)
    case .leaseCheckpoint:
      applyLeaseCheckpoint(request, header: header)
    case .leaseMaintenance:
      applyLeaseMaintenance(request)
    case .alarm:
      applyAlarm(request, header: header)
    case .authEnable, .authDisable, .authUserAdd, .authUserDelete, .authUserChangePassword,
      .authUserGrantRole, .authUserRevokeRole, .authRoleAdd, .authRoleDelete,
      .authRoleGrantPermission, .authRoleRevokePermission:
      applyAuth(operation, request, header: header)
    case .authenticate:
      applyLogIn(request, header: header)
    case .clusterMemberAttributes:
      tables.applyAttributes(request)
    case .clusterVersionSet:
      tables.applyClusterVersion(request)
    case .downgradeInfoSet:
      applyDowngrade(request, header: header)
    case .baseline:
      applyBaseline()
    case .beginHistory:
      tables.applyBeginHistory(request)
    case .recordBackup:
      tables.applyRecordBackup(request, term: context.term)
    case .changeCredentials:
      tables.applyCredentialChange(request)
    case .setLimit:
      applySetLimit(request, header: header)
    case .setSetting:
      applySetSetting(request, header: header)
    case .rangeCompaction:
      guard let view: Etcdserverpb.RangeRequest.View = decoded(request) else { return }
      let key = Array(view.key)
      let end = Array(view.rangeEnd)
      store.compactRange(key: key, end: end, at: Revision(view.revision))
      compactions.noteNew()
    }
  }

  /// Throws when the proposer lacks the permission for the operation as of this entry. A member's own
  /// proposals are always permitted.
  private func authorize(
    _ operation: ReplicatedOperation,
    _ request: InternalRequest
  ) throws(RequestError) {
    guard tables.auth.isEnabled, !request.isFromMember else { return }
    do throws(AuthError) {
      guard let user = try publisher.access.authorize(operation, request, at: tables.featureLevel)
      else { return }
      guard
        user.permits(
          operation,
          request,
          context,
          leases: leases,
          store: store,
          owners: &publisher.leaseOwners
        )
      else {
        throw .permissionDenied
      }
    } catch {
      throw RequestError(error)
    }
  }

  /// Throws when an alarm forbids this operation.
  ///
  /// As in etcd, a corrupt member stops all changes of keys and leases, while a member without space
  /// stops only those that would add to them. In the latter case reads continue, and so do the requests
  /// that free space: deletes, compactions and revocations. Unlike in etcd, a put within a nested txn
  /// counts too.
  private func checkCapacity(
    _ operation: ReplicatedOperation,
    _ request: InternalRequest
  ) throws(RequestError) {
    guard !tables.alarms.alarms.isEmpty else { return }
    let adds: Bool
    switch operation {
    case .put, .leaseGrant: adds = true
    case .txn:
      let txn: Etcdserverpb.TxnRequest.View? = decoded(request)
      adds = txn.map { WriteCost.bytes(of: $0) > 0 } ?? false
    case .deleteRange, .compaction, .rangeCompaction, .leaseRevoke: adds = false
    default: return
    }
    if alarms.hasCorruption { throw .corrupt }
    if adds && alarms.hasNoSpace { throw .noSpace }
  }

  func decoded<View: MessageView>(_ request: InternalRequest) -> View? { context.decode(request) }

  /// Applies a request to the store, and responds if a client of this member waits for it.
  private func applyToStore<View: MessageView>(
    _ request: InternalRequest,
    _ body: (View, inout ByteWriter) throws(StoreError) -> ResponsePieces?
  ) {
    guard let view: View = decoded(request) else { return }
    var isOverLimit = false
    context.reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      do throws(StoreError) {
        return try body(view, &reply)
      } catch {
        isOverLimit = error == .limitExceeded
        throw RequestError(error)
      }
    }
    if isOverLimit { explainLastFailure(to: request.handle, store.reportExceededLimit) }
  }

  /// Adds details to the error that is the call's latest response, if a client of this member waits for it.
  func explainLastFailure(to handle: RequestHandle, _ details: () -> String?) {
    guard handle != .none, handle.loop < context.replies.count, let text = details() else { return }
    context.replies[handle.loop].explainLastFailure(text)
  }

  /// Records the time and author of the revisions that `request` has created.
  @inline(__always)
  private func noteOrigin(
    of operation: ReplicatedOperation,
    _ request: InternalRequest,
    after previous: Revision
  ) {
    // A range compaction can skip revisions, but changes no key.
    guard tables.clock != .unknown, tables.featureLevel >= .changeStream,
      operation != .rangeCompaction
    else { return }
    // A name counts only if `authorize` has checked it.
    let isFromUser = tables.auth.isEnabled && !request.isFromMember && !request.isNameBorrowed
    store.noteOrigin(
      after: previous,
      time: tables.clock,
      author: isFromUser ? request.username : UnsafeRawBufferPointer(start: nil, count: 0),
      isExpiry: operation == .leaseMaintenance
    )
  }

  func refuse(_ handle: RequestHandle, _ error: RequestError) {
    reply(to: handle) { (_: inout ByteWriter) throws(RequestError) in throw error }
  }

  /// Like `ApplyContext.reply`, for a response that `encode` writes completely.
  func reply(
    to handle: RequestHandle,
    _ encode: (inout ByteWriter) throws(RequestError) -> Void
  ) {
    context.reply(to: handle) { (reply: inout ByteWriter) throws(RequestError) in
      try encode(&reply)
      return nil
    }
  }
}
