package import MartletBase
package import MartletMVCC

/// Receives the replica's output for clients. In a server, `LoopTable` takes it to their event loops.
///
/// The calls come from the thread that runs the turn, or, for inputs that arrive too late, from the one that stops the replica.
/// They must not wait.
package protocol ReplicaResults: Sendable {
  /// The events of applied entries. They come before the responses to the same entries.
  func deliver(_ events: EventBlock)
  /// Events were skipped, because a snapshot has replaced the store's content.
  func markGap()
  /// The rounds of linearizable reads that may be served, and those that no leader has confirmed.
  func deliver(ready: [UInt64], lost: [UInt64])
  /// The responses to the proposals of one event loop.
  func deliver(_ answers: ByteBlock, to loop: Int)
  /// Proposals that got no response: `notDone` were not applied and never will be; the outcome of `unknown` cannot be
  /// determined. Called after the responses of the same turn.
  func deliver(notDone: [ProposalBlockName], unknown: [ProposalBlockName])
}
