package import MartletBase

/// Decides when a member restarts because its buffers are too large for a lower memory limit. It has no I/O.
///
/// The members' limits often fall together. To keep a quorum, they restart in the order of their IDs, and none while another voter
/// is down. Only a member that may be killed soon does not wait.
package struct BufferRestartPolicy: Sendable {
  /// A member's place in the order of restarts. Times are nanoseconds of a monotonic clock.
  package struct Turn: Sendable {
    /// The number of voters with a lower ID.
    var rank: Int
    /// Since when all other voters have been connected; nil while one is not.
    var connectedSince: UInt64?

    package init(rank: Int, connectedSince: UInt64?) {
      self.rank = rank
      self.connectedSince = connectedSince
    }
  }

  /// The time for a member to notice its limit and stop, or to catch up after it has connected again.
  private static let gapNanoseconds: UInt64 = 10_000_000_000

  /// The plan that has sized the buffers.
  private let firstPlan: MemoryPlan
  private var limitBytes: Int = .max
  /// Nil while the buffers fit.
  private var oversizedSince: UInt64?

  package init(firstPlan: MemoryPlan) {
    self.firstPlan = firstPlan
  }

  /// Whether the member has to restart, now or later.
  package var isPending: Bool { oversizedSince != nil }

  /// Notes the plan for a new limit.
  package mutating func follow(_ plan: MemoryPlan, now: UInt64) {
    limitBytes = plan.processLimitBytes ?? .max
    oversizedSince = firstPlan.hasBuffers(thatFit: plan) ? nil : oversizedSince ?? now
  }

  /// `usedBytes` is the anonymous memory of the process.
  package func isDue(usedBytes: Int, _ turn: Turn, now: UInt64) -> Bool {
    guard let oversizedSince else { return false }
    if limitBytes - usedBytes < min(limitBytes / 2, writeBufferBytes) { return true }
    guard let connectedSince = turn.connectedSince else { return false }
    return now >= max(oversizedSince, connectedSince) + UInt64(turn.rank) * Self.gapNanoseconds
  }

  /// The buffers that replicated writes fill, which `MemoryGuard` cannot free.
  private var writeBufferBytes: Int {
    firstPlan.unsealedLogBytesMax + firstPlan.catchUpBytesMax + firstPlan.keptMemtableBytesMax
      + 2 * firstPlan.storageBacklogBytesMax
  }
}
