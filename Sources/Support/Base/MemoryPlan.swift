/// Divides a memory limit into shares. It has no I/O: `SystemLimits` finds the limit, and the plan is passed down from there.
///
/// The limit is the sum of the program, the standing buffers, a reserve, and `data`. The buffers of requests, which are in
/// `MemoryPlan+Shares.swift`, are rarely full at once. They borrow what the data leaves, and `MemoryGuard` bounds their sum.
package struct MemoryPlan: Hashable, Sendable {
  /// The plan of the simulator and of most tests.
  package static let unlimited: MemoryPlan = MemoryPlan(limitBytes: nil)

  /// Below this limit nothing shrinks further, because the queues must hold a request of the usual maximum size.
  package static let limitBytesMin: Int = 64 << 20
  /// From this limit on, the buffers have their full sizes.
  private static let fullBytes: Int = 2 << 30

  /// The process without data, including the pages of the program that it runs.
  private static let programBytes: Int = 24 << 20
  /// The first parts of a snapshot, which a leader sends while this member may still be busy with a deletion.
  private static let snapshotPartsBytes: Int = 4 << 20

  /// Each busy thread has its own buffers and its own heap.
  private static let bytesPerProcessor: Int = 512 << 20
  private static let processorsMin: Int = 4
  /// The threads of the replica, the log writer and the flusher need processors too.
  private static let processorsPerEventLoop: Int = 2
  /// With only one, a long response would delay all clients.
  private static let eventLoopsMin: Int = 2

  /// Nil if no limit is known; otherwise positive.
  package let limitBytes: Int?
  /// The limit for the measured memory of the whole process. It exceeds `limitBytes` only if a program embeds the member.
  package let processLimitBytes: Int?
  /// The limit that the user has stated, or 0, and whether a program embeds the member. `following` keeps them.
  private let statedBytes: Int
  private let isEmbedded: Bool
  /// The processors that the system allows, and that the memory can keep busy.
  package let processorCount: Int

  package init(limitBytes: Int?, processorCount: Int = 1) {
    self.init(SystemLimits(memoryBytes: limitBytes, processorCount: processorCount))
  }

  /// `statedBytes` is a limit that the user has given, or 0. It cannot raise the system's. With `isEmbedded`, it applies to one
  /// member, and not to the rest of the process.
  package init(_ system: SystemLimits, statedBytes: Int = 0, isEmbedded: Bool = false) {
    precondition(system.memoryBytes ?? 1 > 0 && system.processorCount > 0, "limits are positive")
    self.statedBytes = statedBytes
    self.isEmbedded = isEmbedded
    limitBytes = statedBytes > 0 ? min(statedBytes, system.memoryBytes ?? .max) : system.memoryBytes
    processLimitBytes = isEmbedded ? system.memoryBytes : limitBytes
    processorCount = min(system.processorCount, Self.processorsMax(within: limitBytes))
    guard let limitBytes, limitBytes >= Self.limitBytesMin else { return }
    precondition(plannedBytes <= limitBytes, "shares of \(plannedBytes) exceed \(limitBytes) bytes")
  }

  /// The plan of the same member after the system's limits have changed.
  package func following(_ system: SystemLimits) -> MemoryPlan {
    MemoryPlan(system, statedBytes: statedBytes, isEmbedded: isEmbedded)
  }

  /// Whether the buffers are smaller than with enough memory.
  package var isReduced: Bool { limitBytes ?? .max < Self.fullBytes }

  package var eventLoopCount: Int {
    max(Self.eventLoopsMin, processorCount / Self.processorsPerEventLoop)
  }

  /// The share of keys, their history and leases; nil without a limit. It does not depend on the processors, so a peer can compute it.
  package var data: MemoryAllowance? {
    guard let limitBytes else { return nil }
    // For the slack, the event loops beyond the minimum, and gaps in the heap.
    let reserveBytes: Int = limitBytes / 16
    let otherBytes: Int = standingBytes(eventLoops: Self.eventLoopsMin) + reserveBytes
    // LMDB keeps the pages of its largest transaction, so a backlog takes its memory twice.
    let unflushedBytes: Int = 2 * storageBacklogBytesMax
    return MemoryAllowance(
      bytes: max(limitBytes - otherBytes, limitBytes / 4 + unflushedBytes),
      unflushedBytes: unflushedBytes,
      slackBytes: limitBytes / 32 + scaled(64 << 20)
    )
  }

  /// The sum of all shares that can be full at once and for a long time.
  package var plannedBytes: Int {
    standingBytes(eventLoops: eventLoopCount) + (data.map { $0.bytes + $0.slackBytes } ?? 0)
  }

  /// The program, and the buffers that ordinary writes keep full.
  private func standingBytes(eventLoops: Int) -> Int {
    let logBytes: Int = unsealedLogBytesMax + catchUpBytesMax
    return Self.programBytes + Self.snapshotPartsBytes + logBytes + keptMemtableBytesMax
      + eventLoops * recentEventBytesMax
  }

  /// Whether a member whose buffers have this plan's sizes can follow `other` without a restart. The reserve covers an eighth more.
  package func hasBuffers(thatFit other: MemoryPlan) -> Bool {
    scaled(Self.fullBytes) <= other.scaled(Self.fullBytes) / 8 * 9
      && storageBacklogBytesMax <= other.storageBacklogBytesMax / 8 * 9
  }

  /// The size of a buffer that has `bytes` with enough memory. All buffers shrink in proportion, so that their ratios stay.
  package func scaled(_ bytes: Int) -> Int {
    guard let limitBytes, isReduced else { return bytes }
    return bytes * (max(limitBytes, Self.limitBytesMin) >> 20) / (Self.fullBytes >> 20)
  }

  /// A part of the limit; practically unlimited if there is none.
  func fraction(_ divisor: Int) -> Int { (limitBytes ?? .max) / divisor }

  /// Like `scaled`, for a buffer that each event loop has. All loops together take at most `1 / divisor` of the memory, but each
  /// can hold a request of the usual maximum size. More processors never lower it: it counts the loops that the memory allows.
  func perEventLoop(_ bytes: Int, divisor: Int = 4) -> Int {
    let loopsMax: Int = Self.processorsMax(within: limitBytes) / Self.processorsPerEventLoop
    return min(scaled(bytes), max(fraction(divisor) / loopsMax, 2 << 20))
  }

  private static func processorsMax(within limitBytes: Int?) -> Int {
    max(processorsMin, (limitBytes ?? .max) / bytesPerProcessor)
  }
}
