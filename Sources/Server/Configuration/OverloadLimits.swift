import MartletBase

/// Limits on the work for clients that may be pending. Beyond most of them, a request is rejected
/// at once with `too many requests` instead of being queued. The member's own proposals
/// (revocations, alarms, compactions) and Raft messages are not counted here, and take precedence
/// over clients.
package struct OverloadLimits: Hashable, Sendable {
  /// Bytes of proposals, from all event loops, that the replica has not taken yet.
  package var proposalBytesMax = MemoryBudget.process.scaled(64 << 20)

  /// Unanswered proposals of one event loop. This is far more than thousands of clients have
  /// pending when each waits for a response before its next request. Each takes about a kilobyte,
  /// including its call.
  package var proposalsUnansweredMax = 32_768

  /// Bytes of the unanswered proposals of one event loop. Only applies in a multi-member cluster; a
  /// single member is limited by its log.
  package var proposalsUnansweredBytesMax = Self.perLoop(128 << 20)

  /// Bytes of large requests of one event loop: those that are proposed and unanswered, and those
  /// that wait to be proposed. See `LargeRequests`.
  package var largeRequestBytesMax = MemoryBudget.process.scaled(8 << 20)
  package var largeRequestsWaitingBytesMax = Self.perLoop(512 << 20)

  /// Linearizable reads of one event loop that wait until they may be served, and the bytes of
  /// their requests.
  package var readsWaitingMax = 32_768
  package var readsWaitingBytesMax = Self.perLoop(64 << 20)

  /// Long jobs, such as hashes of the store, that wait for a thread of the reader pool.
  package var readerJobsMax = 8192

  /// Bytes of long responses, on all connections, that are made but not sent. Beyond this, each
  /// connection has only one in progress, which is made in small pieces.
  package var responseBytesMax = MemoryBudget.process.scaled(512 << 20)

  /// Bytes of responses of any size that the client of one connection has not read. Beyond this,
  /// the connection's further calls wait.
  package var connectionBufferedBytesMax = MemoryBudget.process.scaled(64 << 20)

  /// The memory of the watches of all event loops.
  package static let watchBytesMax: Int = max(
    (MemoryBudget.process.limitBytes ?? .max) / 8,
    4 << 20
  )

  package init() {}

  /// One event loop for every two processors, because the threads of the replica, the log writer
  /// and the flusher need processors too; but no fewer than two, so that a long answer does not hold up all
  /// clients.
  package static let eventLoopCount: Int = max(2, ProcessorLimit.count / processorsPerLoop)
  private static let processorsPerLoop: Int = 2

  /// The size of a buffer that each event loop has, and that has `bytes` when there is enough memory. With as many loops
  /// as the memory allows, they take at most `1 / divisor` of it, but each can hold a request of the usual maximum size.
  package static func perLoop(_ bytes: Int, divisor: Int = 4) -> Int {
    let budget: MemoryBudget = .process
    let loopsMax: Int = budget.processorsMax / processorsPerLoop
    let share: Int = (budget.limitBytes ?? .max) / divisor / loopsMax
    return min(budget.scaled(bytes), max(share, 2 << 20))
  }
}
