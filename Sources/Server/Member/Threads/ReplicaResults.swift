package import MartletBase
package import MartletMVCC
package import MartletReplica

/// Takes the replica's output for clients to their event loops. See `ReplicaThread.Callbacks` for the meaning and the
/// order of the calls.
package protocol ReplicaResults: Sendable {
  func deliver(_ answers: ByteBlock, to loop: Int)
  func deliver(_ events: EventBlock)
  func deliver(ready: [UInt64], lost: [UInt64])
  func deliver(notDone: [ProposalBlockName], unknown: [ProposalBlockName])
  /// Events were skipped, because a snapshot has replaced the store's content.
  func markGap()
}
