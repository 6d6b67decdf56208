import MartletBase
import MartletMVCC
import MartletProto

// Applies the log's entries about alarms, and refuses what an alarm forbids.
extension ReplicaMachine {
  /// Throws when an alarm forbids this operation.
  ///
  /// As in etcd, a corrupt member stops all changes of keys and leases, while a member without space
  /// stops only those that would add to them. In the latter case reads continue, and so do the requests
  /// that free space: deletes, compactions and revocations. Unlike in etcd, a put within a nested txn
  /// counts too.
  func checkCapacity(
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

  func applyAlarm(_ request: InternalRequest, header: ResponseHeader) {
    guard let message = try? Etcdserverpb.AlarmRequest(decoding: request.request) else { return }
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      let listed = try change(message, corruption: request.corruption)
      header.write(revision: store.appliedRevision, into: &reply)
      Etcdserverpb.AlarmResponse(alarms: listed.map(\.message)).encode(into: &reply)
    }
  }

  /// Does what an alarm request asks for and returns the alarms that its answer lists.
  private func change(
    _ request: Etcdserverpb.AlarmRequest,
    corruption: UnsafeRawBufferPointer
  ) throws(RequestError) -> [AlarmTable.Alarm] {
    let alarm = AlarmTable.Alarm(MemberID(request.memberID), request.alarm)
    var changed = alarms
    switch request.action {
    case .activate:
      guard changed.raise(alarm) else { throw .tooManyRequests }
      if changed != alarms {
        tables.alarms = changed
        noteCorruption(alarm, corruption)
      }
      return [alarm]
    case .deactivate:
      guard changed.disarm(alarm) else { return [] }
      tables.alarms = changed
      return [alarm]
    default:
      return alarms.list(request.alarm)
    }
  }

  /// Keeps a corruption alarm about this member, or about all, for the owner to log.
  private func noteCorruption(_ alarm: AlarmTable.Alarm, _ report: UnsafeRawBufferPointer) {
    guard alarm.type == .corrupt,
      alarm.memberID == configuration.memberID || alarm.memberID == .none
    else { return }
    let compared = report.isEmpty ? nil : try? Etcdserverpb.CorruptionReport(decoding: report)
    context.noteCorruption(of: alarm.memberID, compared)
    if alarm.memberID != .none { noteOwnAlarm(compared) }
  }
}
