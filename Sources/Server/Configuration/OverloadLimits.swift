package import MartletBase

/// Limits on the work for clients that may be pending. Beyond most of them, a request is rejected
/// at once with `too many requests` instead of being queued. The member's own proposals
/// (revocations, alarms, compactions) and Raft messages are not counted here, and take precedence
/// over clients.
package struct OverloadLimits: Hashable, Sendable {
  /// Bytes of proposals, from all event loops, that the replica has not taken yet.
  package var proposalBytesMax: Int

  /// Unanswered proposals of one event loop. This is far more than thousands of clients have
  /// pending when each waits for a response before its next request. Each takes about a kilobyte,
  /// including its call.
  package var proposalsUnansweredMax = 32_768

  /// Bytes of the unanswered proposals of one event loop. Only applies in a multi-member cluster; a
  /// single member is limited by its log.
  package var proposalsUnansweredBytesMax: Int

  /// Bytes of large requests of one event loop: those that are proposed and unanswered, and those
  /// that wait to be proposed. See `LargeRequests`.
  package var largeRequestBytesMax: Int
  package var largeRequestsWaitingBytesMax: Int

  /// Linearizable reads of one event loop that wait until they may be served, and the bytes of
  /// their requests.
  package var readsWaitingMax = 32_768
  package var readsWaitingBytesMax: Int

  /// Long jobs, such as hashes of the store, that wait for a thread of the reader pool.
  package var readerJobsMax = 8192

  /// Bytes of long responses, on all connections, that are made but not sent. Beyond this, each
  /// connection has only one in progress, which is made in small pieces.
  package var responseBytesMax: Int

  /// Bytes of responses of any size that the client of one connection has not read. Beyond this,
  /// the connection's further calls wait.
  package var connectionBufferedBytesMax: Int

  package init(memory: MemoryPlan) {
    proposalBytesMax = memory.proposalBytesMax
    proposalsUnansweredBytesMax = memory.unansweredProposalBytesMax
    largeRequestBytesMax = memory.largeRequestBytesMax
    largeRequestsWaitingBytesMax = memory.waitingLargeRequestBytesMax
    readsWaitingBytesMax = memory.waitingReadBytesMax
    responseBytesMax = memory.responseBytesMax
    connectionBufferedBytesMax = memory.connectionBytesMax
  }
}
