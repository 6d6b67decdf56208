import MartletBase
import MartletMember
import MartletProto
import MartletReplica
import MartletThreads

/// The replica has stopped, or cannot serve the uploader at the moment. This is no failure of the backup's target.
struct ReplicaUnavailable: Error, CustomStringConvertible {
  var description: String { "the replica is unavailable" }
}

// Calls of the replica from the archiver's threads, which may block.
extension LocalMember {
  func call<Response>(_ call: ReplicaCall<Response>) throws(ReplicaUnavailable) -> Response {
    guard let response = replica.callAndWait(call) else { throw ReplicaUnavailable() }
    return response
  }

  /// Returns when this member has applied everything that was committed before the call.
  func catchUp() throws(ReplicaUnavailable) {
    if status.readsAreLocal { return }
    let _: Bool = try wait { respond in .whenUpToDate { respond($0 ? true : nil) } }
  }

  /// Returns when the store's file has everything that was applied before the call. Also throws `StorageError`.
  func flush() throws {
    let result: Result<Void, FlushError> = try wait { respond in .flushAll { respond($0) } }
    switch result {
    case .success: break
    case .failure(.storage(let error)): throw error
    case .failure(.stopped): throw ReplicaUnavailable()
    }
  }

  /// Proposes an entry that changes nothing, so that an object can end at a new index; see `UploadFence`.
  func proposeMarker(in history: HistoryID) {
    let id = history.rawValue
    proposeOwn(.beginHistory, Etcdserverpb.BeginHistoryRequest(id: id, previousID: id))
  }

  private func wait<Value: Sendable>(
    _ input: (@escaping @Sendable (Value?) -> Void) -> ReplicaThread.Input
  ) throws(ReplicaUnavailable) -> Value {
    let responses = Mailbox<Value?>()
    guard replica.post(input { responses.post($0) }), case let value?? = responses.takeOne()
    else { throw ReplicaUnavailable() }
    return value
  }
}

extension MonotonicTime {
  var age: Duration { .nanoseconds(MonotonicTime.now.nanoseconds(since: self)) }

  static func after(_ duration: Duration) -> MonotonicTime {
    now.advanced(byNanoseconds: duration.wholeNanoseconds)
  }
}
