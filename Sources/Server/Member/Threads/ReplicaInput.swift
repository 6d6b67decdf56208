package import MartletBase
package import MartletRaft
package import MartletReplica

// The inputs of the replica.
extension ReplicaThread {
  package enum Input: Sendable {
    case proposals(ByteBlock, ProposalBlockName)
    /// Proposals of the member itself. They are still accepted when those of clients are rejected
    /// because too many are pending.
    case ownProposals(ByteBlock)
    /// Changes of the membership, as a block of `MembershipChange`s.
    case membership(ByteBlock, ProposalBlockName)
    /// Proposes to make a learner a voter. Calls back with nil once that is proposed, or with the reason why
    /// it cannot be.
    case promotion(MemberID, @Sendable (RequestError?) -> Void)
    /// The newest version that all members understand.
    case agreedVersion(String)
    /// A round of linearizable reads, of the event loop that the context names; see `ReadQueue`.
    case read(context: UInt64)
    /// Calls back, in a turn of the replica, once everything that any member had acknowledged
    /// before is applied here; with false when that could not be confirmed.
    case whenUpToDate(@Sendable (_ isCurrent: Bool) -> Void)
    /// Like `whenUpToDate`, but waits only until a quorum has confirmed the leader.
    case whenLeaderIsConfirmed(@Sendable (_ isConfirmed: Bool) -> Void)
    /// See `ReplicaMachine.reviewLeadership`.
    case leadership(LeadershipEvent)
    /// Like `leadership`, and calls back, in the replica's turns, with the outcome of the transfer. It has failed, among other cases,
    /// when there was no leader for `patienceNanoseconds`.
    case transferLeadership(
      LeadershipEvent,
      patienceNanoseconds: UInt64,
      @Sendable (LeadershipTransfer.Outcome) -> Void
    )
    case log(LogWriter.Report)
    case flusher(StoreQueue.Report)
    /// Messages from a peer, and how many bytes they are.
    case peerMessages([RaftMessage], bytes: Int)
    /// The peer could not be reached, so messages to it may be lost.
    case unreachable(MemberID)
    /// A new stream to the peer is open.
    case connected(MemberID)
    /// See `ReplicaMachine.peer(_:offers:)`.
    case offered(MemberID, FeatureLevel?)
    /// See `ReplicaMachine.peer(_:hasPriority:)`.
    case priority(MemberID, Int?)
    /// See `ReplicaMachine.peerIsDown`.
    case down(MemberID)
    /// See `ReplicaMachine.isLagging`.
    case lagging(Bool)
    /// Whether the snapshot that Raft wanted to send to the member was delivered.
    case snapshotSent(MemberID, isDelivered: Bool)
    /// See `ReplicaDriver.whenFlushed`.
    case flushAll(@Sendable (Result<Void, FlushError>) -> Void)
    /// See `ReplicaDriver.finish`.
    case finish(@Sendable (Result<Void, FlushError>) -> Void)
    /// A snapshot from the leader, received and verified, and the leader's message about it. Calls
    /// back with whether it is going to be installed; if not, the file must be removed by the
    /// sender of this input.
    indirect case snapshot(ReceivedSnapshot, RaftMessage, @Sendable (Bool) -> Void)
    case call(PendingReplicaCall)
    /// Wakes the replica's thread for work that a turn on another thread has left.
    case resume
    case stop
  }
}

extension ReplicaThread.Input {
  /// The most bytes of proposals or messages that an event loop processes for the replica.
  private static let inlineBytesMax = 16 << 10

  /// Whether the input is processed in no more time than an event loop has; see `ReplicaInbox.process`.
  var canRunInline: Bool {
    switch self {
    case .proposals(let block, _): block.count <= Self.inlineBytesMax
    case .peerMessages(_, let bytes): bytes <= Self.inlineBytesMax
    case .read, .log(.persisted): true
    default: false
    }
  }

  /// Notifies the sender of this input that it will not be processed, because the replica has
  /// stopped.
  package func refuse(_ results: some ReplicaResults) {
    switch self {
    case .proposals(_, let name), .membership(_, let name):
      results.deliver(notDone: [name], unknown: [])
    case .read(let context): results.deliver(ready: [], lost: [context])
    case .promotion(_, let completion): completion(.serverStopped)
    case .whenUpToDate(let body), .whenLeaderIsConfirmed(let body): body(false)
    case .transferLeadership(_, _, let body): body(.refused)
    case .snapshot(_, _, let completion): completion(false)
    case .call(let call): call.refuse()
    case .flushAll(let completion), .finish(let completion): completion(.failure(.stopped))
    // No caller waits for the result of these.
    case .ownProposals, .agreedVersion, .log, .flusher, .peerMessages,
      .unreachable, .connected, .offered, .priority, .down, .leadership, .lagging, .snapshotSent,
      .resume, .stop:
      break
    }
  }
}
