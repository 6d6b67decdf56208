package import MartletBase
import MartletMVCC
import MartletProto
import MartletRaft

/// Decides when history has to go because its space is needed, for `--auto-compaction-mode space`.
///
/// The space that live pairs leave free is shared between history and what has not been removed yet: history may take
/// half of it before the oldest goes, whatever its age. Earlier, at a quarter, only revisions go that are older than
/// the retention, so that younger ones have room.
package struct SpaceCompactor {
  package struct Policy: Sendable, Equatable {
    /// How many bytes live pairs and history may take together.
    package var bytesMax: Int
    /// For how long history is kept while there is room; 0 when its age does not matter.
    package var retentionNanoseconds: UInt64

    package init(bytesMax: Int, retentionNanoseconds: UInt64) {
      self.bytesMax = bytesMax
      self.retentionNanoseconds = retentionNanoseconds
    }
  }

  /// What there is at one moment.
  package struct Usage {
    /// Bytes of the pairs that are there now.
    package var live: Int
    /// Bytes of their history since the last compaction.
    package var history: Int
    package var newest: Revision
    /// Nanoseconds of a clock that does not go back.
    package var now: UInt64

    package init(live: Int, history: Int, newest: Revision, now: UInt64) {
      self.live = live
      self.history = history
      self.newest = newest
      self.now = now
    }
  }

  /// How many times are remembered within one retention.
  private static let samplesPerRetention: UInt64 = 64
  /// Less history than this part of the space is never worth a compaction, which goes through all keys. Otherwise a
  /// store that live pairs fill would be compacted after each write.
  private static let historyShareMin = 64

  private let policy: Policy
  /// The newest revisions at past times, oldest first.
  private var samples: [(time: UInt64, revision: Revision)] = []
  /// The last compaction that was proposed, and the tick at which it was.
  fileprivate var proposed: (target: Revision, tick: UInt64)?

  package init(_ policy: Policy) {
    self.policy = policy
  }

  /// Remembers how old revisions are. Called regularly.
  package mutating func tick(_ revision: Revision, now: UInt64) {
    let step = policy.retentionNanoseconds / Self.samplesPerRetention
    guard policy.retentionNanoseconds > 0,
      samples.last.map({ now >= $0.time + step }) ?? true
    else { return }
    samples.append((now, revision))
    // The newest sample that is older than the retention stays: it tells what may go.
    while samples.count > 1, samples[1].time + policy.retentionNanoseconds <= now {
      samples.removeFirst()
    }
  }

  /// The revision to compact at, or nil while there is room. `revisionKeeping` returns the oldest revision at which a
  /// compaction would leave at most so many bytes, nil when none would.
  ///
  /// `isLate` is for members that do not decide for the cluster. They wait for the leader's decision, and only ask when
  /// they have less space than it has.
  package func target(
    _ usage: Usage,
    isLate: Bool = false,
    revisionKeeping: (Int) -> Revision?
  ) -> Revision? {
    let free = max(0, policy.bytesMax - usage.live)
    guard usage.history > policy.bytesMax / Self.historyShareMin else { return nil }
    if usage.history > (isLate ? free / 4 * 3 : free / 2) {
      // When the live pairs take nearly everything, all history goes.
      return revisionKeeping(usage.live + free / 4) ?? usage.newest
    }
    guard !isLate, usage.history > free / 4, let oldest = samples.first,
      oldest.time + policy.retentionNanoseconds <= usage.now
    else { return nil }
    return oldest.revision
  }
}

extension ReplicaMachine {
  /// Proposes a compaction when history takes space that is needed. The leader decides for all members; another one
  /// asks for it only when it has less room than the leader.
  func compactForSpace() {
    // While nothing can be applied, a compaction would only make the log longer.
    guard let compactor = spaceCompactor, isSettled(compactor), !hasFullBacklog else { return }
    let statistics = store.statistics
    let usage = SpaceCompactor.Usage(
      live: statistics.liveSpace,
      history: statistics.historySpace,
      newest: store.currentRevision,
      now: now
    )
    let target = compactor.target(usage, isLate: status.role != .leader) {
      store.revision(keeping: $0)
    }
    guard let target, target > store.compactedRevision, raft.leader != .none else { return }
    spaceCompactor?.proposed = (target, tickCount)
    propose(.compaction, Etcdserverpb.CompactionRequest(revision: target.rawValue).encoded())
  }

  /// Whether the last compaction that was proposed is applied, or has waited for so long that it may be lost.
  private func isSettled(_ compactor: SpaceCompactor) -> Bool {
    guard let last = compactor.proposed else { return true }
    return store.compactedRevision >= last.target
      || tickCount - last.tick > UInt64(configuration.ticksPerSecond)
  }
}
