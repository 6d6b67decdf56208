import MartletBase
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft

// During an upgrade, members of two releases apply the same entries and must come to the same state. So
// the effect of an entry, and the reasons to refuse it here, must not change: a new check of a request
// belongs before its proposal, and a new operation needs a new `FeatureLevel`.
extension ReplicaMachine {
  /// Applies one committed entry. The caller has begun a batch of the store. Throws, and changes nothing, when the entry
  /// needs a later release.
  func apply(_ entry: Entry) throws(ReplicaFailure) {
    context.begin(entry)
    switch entry.payload {
    case .empty:
      break
    case .normal(let bytes):
      let failure: ReplicaFailure? = bytes.withUnsafeBytes { bytes in
        if let requirement = FeatureLevel.Requirement(entry: bytes) { return apply(requirement) }
        return apply(InternalRequest(bytes, epoch: configuration.epoch))
      }
      if let failure { throw failure }
    case .configuration(let change):
      apply(change)
      Raftpb.ConfChangeV2(change).encoded().withUnsafeBytes { noteInHash(.max, $0, []) }
      publisher.publish(tables)
    }
  }

  private func apply(_ request: InternalRequest) -> ReplicaFailure? {
    if request.time > tables.clock { tables.clock = request.time }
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
          pairBytesMax: ReplicaConfiguration.replyPairBytesMax
        )
      }
    case .deleteRange:
      applyToStore(request) {
        (view: Etcdserverpb.DeleteRangeRequest.View, reply) throws(StoreError) in
        try store.deleteRange(
          view,
          header: header,
          reply: &reply,
          pairBytesMax: ReplicaConfiguration.replyPairBytesMax
        )
      }
    case .txn:
      applyToStore(request) { (view: Etcdserverpb.TxnRequest.View, reply) throws(StoreError) in
        try store.txn(
          view,
          header: header,
          reply: &reply,
          pairBytesMax: ReplicaConfiguration.replyPairBytesMax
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
      applyAttributes(request)
    case .clusterVersionSet:
      applyClusterVersion(request)
    case .downgradeInfoSet:
      applyDowngrade(request, header: header)
    case .baseline:
      applyBaseline()
    case .beginHistory:
      applyBeginHistory(request)
    case .setLimit:
      applySetLimit(request, header: header)
    case .rangeCompaction:
      guard let view: Etcdserverpb.RangeRequest.View = decoded(request) else { return }
      let (key, end) = (Array(view.key), Array(view.rangeEnd))
      store.compactRange(key: key, end: end, at: Revision(view.revision))
      hasNewCompaction = true
    }
  }

  func decoded<View: MessageView>(_ request: InternalRequest) -> View? { context.decode(request) }

  /// Applies a request to the store, and answers whoever waits for it here.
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
    if isOverLimit { explainExceededLimit(to: request.handle) }
  }

  private func applyCompaction(_ request: InternalRequest, header: ResponseHeader) {
    guard let view: Etcdserverpb.CompactionRequest.View = decoded(request) else { return }
    var answer = ByteWriter(capacity: 64)
    do throws(StoreError) {
      try store.compact(view, header: header, reply: &answer)
    } catch {
      return refuse(request.handle, RequestError(error))
    }
    hasNewCompaction = true
    if view.physical && request.handle != .none {
      waitingCompactions.append(
        WaitingCompaction(
          handle: request.handle,
          revision: Revision(view.revision),
          answer: SharedBytes(copying: answer.bytes)
        )
      )
    } else {
      reply(to: request.handle) { $0.append(answer.bytes) }
    }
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
