import MartletBase
package import MartletInternalProto
package import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import Synchronization

/// This member's `IncarnationTable`, by which the transport admits one process for each member ID. Thread-safe.
package final class IncarnationRegistry: Sendable {
  private let state: Mutex<Martletpb.IncarnationTable>
  private let exclusions = Atomic<Int>(0)
  private let hasCallers = Atomic<Bool>(false)
  private let mayBeCopy: Bool
  private let changed: @Sendable () -> Void

  static let replaced = RPCStatus(.permissionDenied, .callerReplaced)
  static let outdated = RPCStatus.unavailable("a member has moved; connect again")
  private static let otherLineage = RPCStatus(
    .failedPrecondition,
    "one of the two members belongs to a copy of the cluster"
  )
  private static let unacceptedCopy = RPCStatus.unavailable(
    "the member's data directory was copied here, and has not been accepted yet; see its log"
  )

  /// A process that may be a copy admits no peer. `changed` must be quick.
  package init(
    _ table: Martletpb.IncarnationTable? = nil,
    mayBeCopy: Bool = false,
    changed: @escaping @Sendable () -> Void = {}
  ) {
    state = Mutex(table ?? .original)
    self.mayBeCopy = mayBeCopy
    self.changed = changed
  }

  package var table: Martletpb.IncarnationTable { state.withLock { $0 } }

  /// Whether a peer has called this process, even if it was refused.
  package var isReached: Bool { hasCallers.load(ordering: .relaxed) }

  /// Grows whenever a process is fenced. No message is accepted on a stream of an earlier epoch, so every peer that this
  /// member listens to has learned of the exclusion from its greeting.
  var epoch: Int { exclusions.load(ordering: .acquiring) }

  /// `body` returns whether it has fenced a process. The result is the epoch after the change.
  @discardableResult
  package func change(_ body: (inout Martletpb.IncarnationTable) -> Bool) -> Int {
    let (isChanged, epoch) = state.withLock { table -> (Bool, Int) in
      let before: Martletpb.IncarnationTable = table
      if body(&table) { exclusions.add(1, ordering: .releasing) }
      return (table != before, self.epoch)
    }
    if isChanged { changed() }
    return epoch
  }

  /// Throws unless the caller that owns `other` counts for its member.
  func check(_ other: Martletpb.IncarnationTable) throws(RPCStatus) {
    hasCallers.store(true, ordering: .relaxed)
    if let status = refusal(of: other, by: table) { throw status }
  }

  /// Also learns from `other`, and returns the epoch of its stream. A new member takes its lineage from a peer that it has
  /// dialed, because any copy could dial the new member.
  func admit(_ other: Martletpb.IncarnationTable, wasDialed: Bool) throws(RPCStatus) -> Int {
    var status: RPCStatus?
    let epoch: Int = change { table in
      if wasDialed, table.lineage == Martletpb.IncarnationTable.unknownLineage {
        table.lineage = other.lineage
      }
      status = refusal(of: other, by: table)
      return status == nil && table.learn(from: other)
    }
    if let status { throw status }
    return epoch
  }

  private func refusal(
    of other: Martletpb.IncarnationTable,
    by own: Martletpb.IncarnationTable
  ) -> RPCStatus? {
    if mayBeCopy { return Self.unacceptedCopy }
    return own.objection(to: other).map { $0 == .replaced ? Self.replaced : Self.otherLineage }
  }

  /// The metadata with which a caller names its lineage and its incarnation.
  var field: (name: String, value: String) {
    let table: Martletpb.IncarnationTable = table
    let bytes: [UInt8] = Martletpb.IncarnationTable(lineage: table.lineage, own: table.own)
      .encoded()
    return ("martlet-holder", Hex.encode(bytes))
  }

  /// Reads that metadata from a call of the member `id`.
  static func table(
    of call: ServerCall,
    from id: MemberID
  ) throws(RPCStatus)
    -> Martletpb.IncarnationTable
  {
    guard let text = call.header(named: "martlet-holder") else { return .init() }
    guard let bytes = Hex.decode(text),
      let table = try? Martletpb.IncarnationTable(decoding: bytes), table.peers.isEmpty,
      table.own == nil || table.own?.memberID == id.rawValue
    else { throw RPCStatus(.invalidArgument, "the metadata martlet-holder is invalid") }
    return table
  }
}
