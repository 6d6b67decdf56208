import Logging
import MartletBackupFormat
package import MartletBase
import MartletCrypto
import MartletInternalProto
import MartletProto
import MartletReplica
import MartletThreads
import Synchronization

/// The state that the archiver's threads share. Its lock is never held during I/O. Thread-safe.
final class ArchiveProgress: Sendable {
  enum Activity: CaseIterable, Sendable { case segments, audits, bases, verification, pruning }

  /// The segments that this member uploads as the leader, each continuing the previous one.
  struct Stream: Sendable {
    enum Coverage: Sendable {
      /// The stream continues the target's last object; whether a base snapshot leads there is not checked yet.
      case assumed
      case confirmed
      case needsBase
    }

    /// Changes when the stream must be compared with the target's listing again.
    var generation: Int { didSet { auditedBase = nil } }
    let history: HistoryID
    /// The term in which this member leads.
    let term: Term
    var end: StreamPosition
    var coverage: Coverage
    /// The sum of `BasePolicy.replayCost` over its segments.
    var replayCost = 0
    /// The newest base snapshot, if an audit of this generation has found that it leads to the stream.
    var auditedBase: BackupObject?
    /// The state in the last base snapshot that this member has uploaded.
    var ownBase: StreamPosition?
    /// The index of the oldest base snapshot that must be kept. Earlier objects have expired.
    var oldestNeeded: LogIndex?
    /// The state in the oldest base snapshot that the target has; nil until the target is listed.
    var earliest: RestorePoint?

    /// The latest state of this term at which `base`, or a segment after it, ends. It was taken from the replica, or
    /// compared with it. A later base snapshot does not count, because it may lie inside a segment.
    func newestOwnState(from base: BackupObject) -> StreamPosition? {
      if end.index >= base.end.index { return end.term == term ? end : nil }
      return ownBase?.index == base.end.index ? ownBase : nil
    }

    func continues(_ other: Stream) -> Bool { history == other.history && term == other.term }
  }

  struct State: Sendable {
    var history: HistoryID?
    /// See `Archiver.confirmSettings`.
    var settingsVersion: UInt64?
    /// Nil unless this member uploads.
    var stream: Stream?
    /// The ledger of the most recent stream.
    var ledger: BackupLedger?
    /// The keys that the files have now; the first one encrypts.
    fileprivate(set) var keys: [SecretKey]
    /// See `BackupKeys.reload`.
    var keyProblem: String?
    /// See `KeyChain.missingKey`.
    var lostKey: UInt64?
    /// The last failure of the thread for segments.
    var segmentError: (any Error)?
    /// The latest state that the target's objects reach, as far as this member knows.
    var latest: StreamPosition?
    /// How far the backup reaches, as far as this member knows.
    var backedUp = LogIndex.zero {
      didSet {
        samples.note(backedUp: backedUp)
        inherited?.note(backedUp: backedUp)
      }
    }
    var samples = LagTracker()
    /// Nil until this member has listed the history as a leader.
    var inherited: InheritedLag?
    private let start = MonotonicTime.now
    /// When the thread for segments last made progress; nil while it sleeps.
    var busySince: MonotonicTime?
    var heldBytes = 0
    var heldBytesMax = 0
    var counters = BackupCounters()
    fileprivate var generation = 0
    fileprivate var uploads: [(object: BackupObject, time: MonotonicTime)] = []
    fileprivate var failures: [Activity: (text: String, logged: MonotonicTime)] = [:]

    var failure: String? { Activity.allCases.lazy.compactMap { self.failures[$0]?.text }.first }

    init(keys: [SecretKey]) { self.keys = keys }

    var targetMark: TargetMark? { TargetMark(ledger?.record.targetMark) }

    /// 0 without a key.
    var keyFingerprint: UInt64 { keys.first?.fingerprint ?? 0 }

    /// This member's uploads that a listing may not show yet.
    var recentUploads: [BackupObject] {
      uploads.filter {
        $0.object.history == history && $0.time.age < ArchiveProgress.listingDelayMax
      }.map(\.object)
    }

    func isFailing(_ activity: Activity) -> Bool { failures[activity] != nil }

    /// The lag and the restore point that a leader reports.
    func reach(_ status: ArchiveHostStatus) -> (lag: Duration, latest: StreamPosition?) {
      let now: UInt64 = MonotonicTime.now.nanoseconds
      let listed: InheritedLag? = inherited?.term == status.replica.term ? inherited : nil
      let lag: Duration? = InheritedLag.reported(
        inherited: listed?.lag(now: now),
        sampled: samples.lag(now: now),
        isAudited: stream != nil && stream?.coverage != .assumed,
        uploaderAge: min(status.leaderSince.age, start.age)
      )
      guard let lag else { return (ClusterObservation.pendingLag, nil) }
      return (lag, listed == nil ? nil : latest)
    }

    fileprivate mutating func requestAudit() {
      generation += 1
      let next = generation
      stream?.generation = next
    }

    fileprivate mutating func advance() {
      guard let stream, stream.coverage != .needsBase else { return }
      backedUp = stream.end.index
      if stream.coverage == .confirmed { latest = stream.end }
    }
  }

  /// The least time between two log messages about one condition.
  static let logInterval = Duration.seconds(60)

  /// The longest time for which a store may omit a new object from its listings.
  private static let listingDelayMax = Duration.seconds(60)

  /// Wakes the thread that commits the ledger.
  let ledgerChanges = Mailbox<Void>()
  private let state: Mutex<State>
  private let logger: Logger

  init(keys: [SecretKey], logger: Logger) {
    state = Mutex(State(keys: keys))
    self.logger = logger
  }

  var current: State { state.withLock { $0 } }

  func update(_ change: (inout State) -> Void) {
    state.withLock { change(&$0) }
    assert(findFault() == nil, findFault() ?? "")
  }

  /// Describes a broken invariant; nil if there is none.
  func findFault() -> String? {
    state.withLock { state in
      guard let stream = state.stream else {
        return state.latest == nil ? nil : "a member that does not upload reports a restore point"
      }
      guard stream.history == state.history, stream.generation == state.generation,
        stream.end.term <= stream.term
      else { return "the stream has outlasted its history or term" }
      if stream.auditedBase != nil, stream.coverage != .confirmed {
        return "a stream with a gap may be verified"
      }
      if stream.coverage == .confirmed, state.backedUp != stream.end.index {
        return "the backup reaches entry \(stream.end.index), not \(state.backedUp)"
      }
      guard let ledger = state.ledger, ledger.term == stream.term,
        ledger.record.history == stream.history.rawValue,
        ledger.record.keyFingerprint == state.keyFingerprint
      else { return "the ledger has another term, history or key than the stream" }
      return ledger.findFault()
    }
  }

  // MARK: The stream

  func beginStream(
    of history: HistoryID,
    term: Term,
    at start: StreamPosition,
    _ coverage: Stream.Coverage
  ) {
    update {
      $0.generation += 1
      $0.stream = Stream(
        generation: $0.generation,
        history: history,
        term: term,
        end: start,
        coverage: coverage
      )
      $0.advance()
    }
  }

  func endStream() {
    update {
      $0.stream = nil
      $0.latest = nil
    }
  }

  func requestAudit() { update { $0.requestAudit() } }

  /// Notes the result of comparing `stream` with the target's listing, which reaches to `latest`. `chain` is nil if
  /// there is no base snapshot.
  func noteAudit(of stream: Stream, _ chain: BasePolicy.Chain?, latest: RestorePoint?) {
    let isComplete = chain?.isComplete == true
    let isUsable = isComplete && chain?.isReadable == true
    if !isUsable {
      updateLedger(of: stream) { ledger in
        guard chain != nil || ledger.record.verified != nil else { return }
        ledger.noteDoubt(
          isComplete
            ? "the last base snapshot is damaged or has another key" : "objects are missing",
          through: max(stream.end.index, chain?.base.end.index ?? .zero)
        )
      }
    }
    update { state in
      guard state.stream?.generation == stream.generation else { return }
      state.stream?.auditedBase = isUsable ? chain?.base : nil
      state.stream?.coverage = isComplete ? .confirmed : .needsBase
      guard !isComplete else { return state.advance() }
      state.backedUp = latest?.index ?? .zero
      state.latest = latest?.position
    }
  }

  func noteUploaded(_ object: BackupObject, end: StreamPosition) {
    update {
      $0.counters.uploadedBytes += object.bytes
      $0.counters.lastUpload = .now
      $0.uploads.removeAll { $0.time.age >= Self.listingDelayMax }
      $0.uploads.append((object, .now))
      guard object.kind != .base else {
        if $0.stream?.term == end.term, $0.history == object.history { $0.stream?.ownBase = end }
        $0.counters.bases += 1
        return
      }
      $0.counters.segments += 1
      $0.stream?.end = end
      $0.stream?.replayCost += BasePolicy.replayCost(of: object)
      $0.advance()
    }
  }

  // MARK: The ledger and the keys

  /// Must precede the first stream of a term and history. `position` is the leader's current state.
  func openLedger(
    continuing stored: Martletpb.BackupRecord?,
    history: HistoryID,
    url: String,
    at position: StreamPosition
  ) {
    update {
      if let ledger = $0.ledger, ledger.term == position.term,
        ledger.record.describes(history, at: url)
      {
        return
      }
      $0.ledger = BackupLedger(
        continuing: stored,
        history: history,
        url: url,
        key: $0.keyFingerprint,
        at: position
      )
    }
  }

  /// Does nothing if the term or the history of `stream` has ended.
  func updateLedger(of stream: Stream, _ change: (inout BackupLedger) -> Void) {
    update {
      guard var ledger = $0.ledger, ledger.term == stream.term,
        ledger.record.history == stream.history.rawValue
      else { return }
      change(&ledger)
      $0.ledger = ledger
    }
    ledgerChanges.post(())
  }

  /// Makes later objects use the first of `keys`. Returns whether that has changed.
  func switchKeys(to keys: [SecretKey], applied: LogIndex) -> Bool {
    state.withLock { state in
      let previous = state.keyFingerprint
      state.keys = keys
      let fingerprint = state.keyFingerprint
      guard fingerprint != previous else { return false }
      state.ledger?.noteKey(fingerprint, at: applied)
      state.requestAudit()
      return true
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
    update { state in
      for activity in state.failures.keys where activity != .segments {
        state.failures[activity] = nil
      }
    }
  }
}

/// The values of the metrics that a report does not have. The counts are those of this process.
package struct BackupCounters: Sendable {
  package var uploadedBytes = 0
  package var segments = 0
  package var bases = 0
  package var gaps = 0
  package var failures = 0
  package var failedVerifications = 0
  /// `.unknown` before the first upload.
  package var lastUpload = Timestamp.unknown
}
