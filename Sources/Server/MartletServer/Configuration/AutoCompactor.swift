package import MartletBase
import MartletFlags

/// Decides when to compact, and at which revision, as etcd's two automatic compactors do.
///
/// Uses neither a clock nor a store: the owner calls `tick` with the time and the store's revision,
/// compacts at what it returns, and reports with `finished`. Times are nanoseconds of any monotonic
/// clock.
package struct AutoCompactor: Sendable {
  package enum Policy: Hashable, Sendable {
    /// Keeps the revisions that were current within the last `nanoseconds` (more than 0), and up to
    /// one check interval longer.
    case periodic(nanoseconds: UInt64)
    /// Keeps the newest `count` revisions (more than 0).
    case revision(count: Int64)
  }

  /// Time between two checks of the revision policy: 5 minutes.
  package static let revisionCheckNanoseconds: UInt64 = 300_000_000_000
  /// The longest time between two compactions of the periodic policy, however long its period is: 1
  /// hour.
  package static let compactionIntervalNanosecondsMax: UInt64 = 3_600_000_000_000
  /// Checks of the periodic policy within one compaction interval.
  package static let checksPerInterval: UInt64 = 10

  private let policy: Policy
  /// Revisions at past checks, oldest first; periodic policy only. `sampleCountMax` bounds it.
  private var samples: [Revision] = []
  private var lastCompacted = Revision(0)
  private var lastSuccess: UInt64
  private var hasCompacted = false
  private var isPaused = false
  /// When `tick` next has something to decide.
  package private(set) var nextCheck: UInt64

  /// Starts counting at `now`, with the store at `revision`.
  package init(policy: Policy, now: UInt64, revision: Revision) {
    self.policy = policy
    lastSuccess = now
    nextCheck = 0
    if case .periodic = policy { samples = [revision] }
    nextCheck = now + checkInterval
  }

  private var compactionInterval: UInt64 {
    guard case .periodic(let period) = policy else { return Self.revisionCheckNanoseconds }
    return min(period, Self.compactionIntervalNanosecondsMax)
  }

  private var checkInterval: UInt64 {
    guard case .periodic = policy else { return Self.revisionCheckNanoseconds }
    return max(compactionInterval / Self.checksPerInterval, 1)
  }

  /// The number of samples that reach back one whole period.
  private var sampleCountMax: Int {
    guard case .periodic(let period) = policy else { return 0 }
    return Int(clamping: period / checkInterval) + 1
  }

  /// Makes `tick` return nil, e.g. while another member leads. Sampling goes on.
  package mutating func pause() { isPaused = true }

  /// Ends a pause.
  package mutating func resume() { isPaused = false }

  /// Returns the revision to compact at, if it is time for a compaction. Calls before `nextCheck`
  /// do nothing, so ticking too often does no harm.
  package mutating func tick(now: UInt64, revision: Revision) -> Revision? {
    guard now >= nextCheck else { return nil }
    nextCheck = now + checkInterval
    switch policy {
    case .periodic(let period):
      let oldest = samples[0]
      defer { sample(revision) }
      let wait = hasCompacted ? compactionInterval : period
      guard !isPaused, now - lastSuccess >= wait, oldest != lastCompacted else { return nil }
      return oldest
    case .revision(let count):
      let target = Revision(revision.rawValue - count)
      guard !isPaused, target.rawValue > 0, target != lastCompacted else { return nil }
      return target
    }
  }

  private mutating func sample(_ revision: Revision) {
    samples.append(revision)
    if samples.count > sampleCountMax { samples.removeFirst() }
  }

  /// Reports the result of a compaction that `tick` asked for. A revision that was compacted
  /// already counts as success. After a failure, the next check asks again.
  package mutating func finished(at revision: Revision, succeeded: Bool, now: UInt64) {
    guard succeeded else { return }
    lastCompacted = revision
    lastSuccess = now
    hasCompacted = true
  }
}

extension AutoCompactor {
  /// The mode in which history goes when its space is needed. `SpaceCompactor` does that.
  static let spaceMode = "space"
  private static let retentionFlag = "--auto-compaction-retention"

  /// Reads a retention that is a time: a duration, or a number of hours.
  static func period(_ text: String) throws(ConfigurationError) -> Duration {
    if text.isEmpty { return .zero }
    if let hours = Int64(text) {
      guard hours >= 0, hours <= Int64.max / 3_600_000_000_000 else {
        throw .invalid("\(retentionFlag): \(text) hours are out of range.")
      }
      return .seconds(hours * 3600)
    }
    guard let duration = GoDuration.parse(text), duration >= .zero else {
      throw .invalid(
        "\(retentionFlag): expected a duration like 5m or a number of hours, found "
          + "\(text.debugDescription)."
      )
    }
    return duration
  }
}

extension AutoCompactor.Policy {
  /// Reads the two flags; nil when automatic compaction is off (retention 0 or empty), and in mode `space`.
  init?(mode: String, retention: String) throws(ConfigurationError) {
    let flag = "--auto-compaction-retention"
    switch mode {
    case "periodic":
      let period = try AutoCompactor.period(retention)
      guard period > .zero else { return nil }
      self = .periodic(nanoseconds: UInt64(GoDuration.nanoseconds(period)))
    case "revision":
      guard let count = Int64(retention.isEmpty ? "0" : retention), count >= 0 else {
        throw .invalid(
          "\(flag): mode revision expects a number of revisions, found "
            + "\(retention.debugDescription)."
        )
      }
      guard count > 0 else { return nil }
      self = .revision(count: count)
    case AutoCompactor.spaceMode:
      return nil
    default:
      throw .invalid(
        "--auto-compaction-mode must be periodic, revision or space (is \(mode.debugDescription))."
      )
    }
  }
}
