import Logging
import MartletBackup
package import MartletBase
import MartletReplica
import MartletThreads
import Synchronization

/// The state that the archiver's threads share. Its lock is never held during I/O. Thread-safe.
final class ArchiveProgress: Sendable {
  enum Activity: CaseIterable, Sendable { case segments, audits, bases, pruning }

  /// The segments that this member uploads as the leader, each continuing the previous one.
  struct Stream: Sendable {
    enum Coverage: Sendable {
      /// The stream continues the target's last object; whether a base snapshot leads there is not checked yet.
      case assumed
      case confirmed
      case needsBase
    }

    /// Changes when the stream must be compared with the target's listing again.
    var generation: Int
    let history: HistoryID
    var end: StreamPosition
    var coverage: Coverage
    /// The sum of `BasePolicy.replayCost` over its segments.
    var replayCost = 0
  }

  struct State: Sendable {
    var history: HistoryID?
    /// Nil unless this member uploads.
    var stream: Stream?
    /// The latest state that this member has found to be restorable.
    var latest: StreamPosition?
    /// How far the backup reaches, as far as this member knows.
    var backedUp = LogIndex.zero { didSet { samples.note(backedUp: backedUp) } }
    var samples = LagTracker()
    /// Why the cluster cannot be backed up yet.
    var obstacle: String?
    /// When the thread for segments last made progress; nil while it sleeps.
    var busySince: MonotonicTime?
    var heldBytes = 0
    var heldBytesMax = 0
    var counters = BackupCounters()
    fileprivate var generation = 0
    fileprivate var failures: [Activity: (text: String, logged: MonotonicTime)] = [:]

    var failure: String? { Activity.allCases.lazy.compactMap { self.failures[$0]?.text }.first }

    func isFailing(_ activity: Activity) -> Bool { failures[activity] != nil }

    /// The lag of a leader. A follower learns of uploads only now and then, so its samples count once it has a stream.
    func lag(leaderSince: MonotonicTime) -> Duration {
      let measured = samples.lag(now: MonotonicTime.now.nanoseconds)
      return stream == nil ? min(measured, leaderSince.age) : measured
    }

    fileprivate mutating func advance() {
      guard let stream, stream.coverage != .needsBase else { return }
      backedUp = stream.end.index
      if stream.coverage == .confirmed { latest = stream.end }
    }
  }

  /// The least time between two log messages about one condition.
  static let logInterval = Duration.seconds(60)

  private let state = Mutex(State())
  private let logger: Logger

  init(logger: Logger) {
    self.logger = logger
  }

  var current: State { state.withLock { $0 } }

  func update(_ change: (inout State) -> Void) { state.withLock { change(&$0) } }

  // MARK: The stream

  func beginStream(of history: HistoryID, at start: StreamPosition, _ coverage: Stream.Coverage) {
    update {
      $0.generation += 1
      $0.stream = Stream(
        generation: $0.generation,
        history: history,
        end: start,
        coverage: coverage
      )
      $0.advance()
    }
  }

  func endStream() {
    update { ($0.stream, $0.latest) = (nil, nil) }
  }

  func requestAudit() {
    update {
      $0.generation += 1
      let generation = $0.generation
      $0.stream?.generation = generation
    }
  }

  /// Notes the result of comparing `stream` with the target's listing, which reaches to `latest`.
  func noteAudit(of stream: Stream, isComplete: Bool, latest: RestorePoint?) {
    update { state in
      guard state.stream?.generation == stream.generation else { return }
      state.stream?.coverage = isComplete ? .confirmed : .needsBase
      guard !isComplete else { return state.advance() }
      state.backedUp = latest?.index ?? .zero
      state.latest = latest.map {
        StreamPosition(index: $0.index, term: .zero, revision: $0.revision, time: $0.time, hash: 0)
      }
    }
  }

  func noteUploaded(_ object: BackupObject, end: StreamPosition) {
    update {
      $0.counters.uploadedBytes += object.bytes
      $0.counters.lastUpload = .now
      guard object.kind != .base else {
        $0.counters.bases += 1
        return
      }
      $0.counters.segments += 1
      $0.stream?.end = end
      $0.stream?.replayCost += BasePolicy.replayCost(of: object)
      $0.advance()
    }
  }

  // MARK: Failures

  func noteFailure(of activity: Activity, _ text: String) {
    let isLogged = state.withLock { state in
      state.counters.failures += 1
      let recent = state.failures[activity].flatMap { $0.logged.age < Self.logInterval ? $0 : nil }
      state.failures[activity] = (text, recent?.logged ?? .now)
      return recent == nil
    }
    if isLogged {
      logger.warning("the backup has failed; retrying", metadata: ["cause": "\(text)"])
    }
  }

  func noteSuccess(of activity: Activity) {
    let hasRecovered = state.withLock {
      $0.failures.removeValue(forKey: activity) != nil && $0.failures.isEmpty
    }
    if hasRecovered { logger.notice("the backup's target works again") }
  }

  /// Forgets the failures of work that only the uploading member does.
  func forgetLeaderFailures() {
    update { $0.failures = $0.failures.filter { $0.key == .segments } }
  }
}

/// The values of the metrics that a report does not have. The counts are those of this process.
package struct BackupCounters: Sendable {
  package var uploadedBytes = 0
  package var segments = 0
  package var bases = 0
  package var gaps = 0
  package var failures = 0
  /// `.unknown` before the first upload.
  package var lastUpload = Timestamp.unknown
}
