package import MartletBase
package import MartletInternalProto
import MartletMVCC
import MartletMembership
package import MartletProto
import MartletRaft

/// A request of another thread to the replica, which answers it between two turns. Only this module can define one, so no other
/// code gets hold of the machine. A call without a comment does what the method or property of `ReplicaMachine` with its name does.
package struct ReplicaCall<Response: Sendable>: Sendable {
  private let body: @Sendable (ReplicaMachine) -> Response

  init(_ body: @escaping @Sendable (ReplicaMachine) -> Response) {
    self.body = body
  }

  /// `respond` gets nil if the replica has stopped.
  package func responding(
    to respond: @escaping @Sendable (Response?) -> Void
  ) -> PendingReplicaCall {
    PendingReplicaCall { respond($0.map(body)) }
  }
}

/// A `ReplicaCall` together with the caller that waits for it.
package struct PendingReplicaCall: Sendable {
  fileprivate let body: @Sendable (ReplicaMachine?) -> Void

  package func answer(by machine: ReplicaMachine) { body(machine) }
  package func refuse() { body(nil) }
}

extension ReplicaCall {
  package static func respond(to request: Martletpb.HashAtIndexRequest) -> Self
  where Response == Martletpb.HashAtIndexResponse? {
    Self { $0.respond(to: request) }
  }

  package static func propose(_ change: MembershipChange) -> Self where Response == RequestError? {
    Self { machine in
      do throws(RequestError) {
        try machine.propose(change)
        return nil
      } catch {
        return error
      }
    }
  }

  package static func confirmOwnRemoval() -> Self where Response == Void {
    Self { $0.confirmOwnRemoval() }
  }

  /// The sizes that only the replica's thread may read.
  package static func memory() -> Self where Response == Martletpb.MemoryReport {
    Self {
      Martletpb.MemoryReport(
        keyIndexBytes: Int64($0.store.account.indexBytesReserved),
        memtableBytes: Int64($0.store.unflushedBytes),
        logBytes: Int64($0.logPayloadBytes)
      )
    }
  }

  package static func checkpointAllLeases() -> Self where Response == LogIndex? {
    Self { $0.checkpointAllLeases() }
  }

  package static func stopForRepair(_ cause: RepairCause) -> Self where Response == Void {
    Self { $0.stopForRepair(cause) }
  }
}
