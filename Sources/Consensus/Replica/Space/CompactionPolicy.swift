import DequeModule
package import MartletBase
package import MartletMVCC

/// Decides when a member proposes a compaction, and at which revision, in each mode of `--auto-compaction-mode`.
///
/// The owner calls `takeCompletion` and `target` regularly, and proposes the target. At most one proposal is in flight.
/// Times are nanoseconds of a monotonic clock.
package struct CompactionPolicy {
  package enum Mode: Hashable, Sendable {
    /// Keeps the revisions that were current within the last `nanoseconds` (more than 0), and up to one check interval
    /// longer. Compacts once per period, or hourly if the period is longer, as etcd does.
    case periodic(nanoseconds: UInt64)
    /// Keeps the newest `count` revisions (more than 0). Compacts every five minutes by default, as etcd does.
    case revision(count: Int64, checkNanoseconds: UInt64 = 300_000_000_000)
    /// Keeps history until new writes need its space or its memory; then the oldest is removed, whatever its age
    /// (`HistoryBudget`). From half of that amount on, history older than the retention is removed, unless that is 0.
    case space(bytesMax: Int, retentionNanoseconds: UInt64)
  }

  /// The state of the member at one moment.
  package struct Observation {
    package var now: UInt64
    package var newest: Revision
    package var compacted = Revision(0)
    /// Whether compacted revisions are still being removed.
    package var isRemoving: Bool = false
    package var store = StoreAccount()
    /// The most memory for the key index; nil if there is no limit.
    package var memoryBytesMax: Int?
    /// See `MemoryAccount`.
    package var isNearCeiling: Bool = false
    package var isAtCeiling: Bool = false
    package var hasLeader = true
    package var isLeader = true
    /// Whether applying waits for the flusher, as it does after almost every turn while writes outrun the disk.
    package var awaitsFlush = false

    package init(now: UInt64, newest: Revision) {
      self.now = now
      self.newest = newest
    }
  }

  /// A compaction that this member proposed and has applied.
  package struct Completion: Equatable, Sendable {
    package var mode: Mode
    package var revision: Revision
    /// The time since the proposal.
    package var nanoseconds: UInt64
  }

  private typealias Sample = (time: UInt64, revision: Revision)

  /// See `Store.revision(keeping:of:)`.
  package typealias Search = (ClosedRange<Int>, Footprint.Resource) -> Revision?

  let mode: Mode
  /// The newest revision at past checks, oldest first. Only the first can be older than `mode.sampledNanoseconds`.
  private var samples: Deque<Sample> = []
  private var inFlight: Sample?
  /// The newest revision when `inFlight` was proposed.
  private var newestAtProposal = Revision(0)
  private var lastCompleted: Sample?

  package init(_ mode: Mode) {
    self.mode = mode
  }

  /// Returns the proposal in flight once the store is compacted up to its revision, by whichever request. A proposal
  /// that has timed out is forgotten, so that `target` can repeat it.
  package mutating func takeCompletion(_ seen: Observation) -> Completion? {
    guard let (start, revision) = inFlight else { return nil }
    guard seen.compacted >= revision else {
      // While nothing can be applied, a repetition would only make the log longer.
      let isStalled = seen.awaitsFlush && seen.newest == newestAtProposal
      if seen.now > start + mode.timeoutNanoseconds, !isStalled { inFlight = nil }
      return nil
    }
    inFlight = nil
    lastCompleted = (seen.now, revision)
    return Completion(mode: mode, revision: revision, nanoseconds: seen.now - start)
  }

  /// Returns the revision of the compaction to propose, if one is due.
  package mutating func target(_ seen: Observation, revisionKeeping: Search) -> Revision? {
    let isCheckDue = samples.last.map { seen.now >= $0.time + mode.checkNanoseconds } ?? true
    // Followers take samples too, so that a new leader knows the age of its revisions.
    defer { if isCheckDue { sample(seen) } }
    guard inFlight == nil, seen.hasLeader else { return nil }
    let target: Revision?
    if case .space(let bytesMax, let retention) = mode {
      target = spaceTarget(seen, bytesMax, retention, revisionKeeping)
      guard let target, target > seen.compacted else { return nil }
    } else {
      target = isCheckDue && seen.isLeader ? scheduledTarget(seen) : nil
    }
    inFlight = target.map { (seen.now, $0) }
    newestAtProposal = seen.newest
    return target
  }

  private mutating func sample(_ seen: Observation) {
    samples.append((seen.now, seen.newest))
    while samples.count > 1, samples[1].time + mode.sampledNanoseconds <= seen.now {
      samples.removeFirst()
    }
  }

  /// A revision that was the newest at least `age` ago.
  private func revision(olderThan age: UInt64, at now: UInt64) -> Revision? {
    samples.first.flatMap { $0.time + age <= now ? $0.revision : nil }
  }

  private func scheduledTarget(_ seen: Observation) -> Revision? {
    var target: Revision?
    if case .periodic(let period) = mode {
      if let last = lastCompleted, seen.now < last.time + Mode.interval(period) { return nil }
      target = revision(olderThan: period, at: seen.now)
    } else if case .revision(let count, _) = mode, !samples.isEmpty, seen.newest.rawValue > count {
      target = Revision(seen.newest.rawValue - count)
    }
    return target == lastCompleted?.revision ? nil : target
  }

  private func spaceTarget(
    _ seen: Observation,
    _ bytesMax: Int,
    _ retention: UInt64,
    _ revisionKeeping: Search
  ) -> Revision? {
    var target = Revision(0)
    var isHalfUsed: Bool = false
    func consider(_ budget: HistoryBudget) {
      isHalfUsed = isHalfUsed || budget.isHalfUsed
      guard budget.isExceeded(atLeader: seen.isLeader) else { return }
      // When the live pairs take nearly everything, all history is removed, except for the deletions since the last put.
      let found: Revision = revisionKeeping(budget.keptBytes, budget.resource) ?? seen.newest
      target = max(target, min(found, seen.store.lastPut))
    }
    consider(HistoryBudget(.file, bytesMax: bytesMax, seen.store))
    if let memoryBytesMax = seen.memoryBytesMax {
      consider(HistoryBudget(.memory, bytesMax: memoryBytesMax, seen.store))
      if seen.isNearCeiling, !seen.isRemoving {
        // The estimates are too low, so half of the history goes.
        let bytes: Int = (seen.store.live.memory + seen.store.keptMemoryBytes) / 2
        let found: Revision = revisionKeeping(bytes...bytes, .memory) ?? seen.newest
        // The deletions since the last put go only if no put would be accepted otherwise.
        target = max(target, seen.isAtCeiling ? found : min(found, seen.store.lastPut))
      }
    }
    if target > max(seen.compacted, Revision(0)) { return target }
    guard seen.isLeader, retention > 0, isHalfUsed else { return nil }
    return revision(olderThan: retention, at: seen.now)
  }
}

extension CompactionPolicy.Mode {
  /// The time between two periodic compactions: at most an hour.
  fileprivate static func interval(_ period: UInt64) -> UInt64 { min(period, 3_600_000_000_000) }

  /// The time between two samples. The modes `periodic` and `revision` decide only then.
  fileprivate var checkNanoseconds: UInt64 {
    switch self {
    case .periodic(let period): max(Self.interval(period) / 10, 1)
    case .revision(_, let nanoseconds): nanoseconds
    case .space(_, let retention): max(retention / 64, 100_000_000)
    }
  }

  /// How far the samples reach back.
  fileprivate var sampledNanoseconds: UInt64 {
    switch self {
    case .periodic(let period): period - period % checkNanoseconds
    case .revision: 0
    case .space(_, let retention): retention
    }
  }

  /// The time after which a proposal counts as lost. It is short when space is running out.
  fileprivate var timeoutNanoseconds: UInt64 {
    if case .space = self { 1_000_000_000 } else { 5_000_000_000 }
  }
}
