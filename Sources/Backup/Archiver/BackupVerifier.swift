import Logging
import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletInjection
import MartletMVCC
import MartletObjectStore
import MartletProto
import MartletReplica
import MartletThreads

/// The thread that verifies the backup while this member uploads it, whenever `BackupLedger` says
/// that a verification is due. It reads only the target, with the keys that the key files have now.
final class BackupVerifier {
  /// One verification, as planned from a single reading of the archiver's state.
  private struct Job {
    var stream: ArchiveProgress.Stream
    var base: BackupObject
    /// The state to rebuild, as this member had it.
    var position: StreamPosition
    var keys: [SecretKey]
    /// Nil if it is not due.
    var reason: BackupLedger.Reason?
  }

  private static let parallelReadsMax = 2
  /// After working for this time, the thread pauses as long, which leaves the disk and the network to clients.
  private static let slice = Duration.milliseconds(50)
  private static let pauseMax = Duration.milliseconds(500)
  /// An object counts as damaged after it has failed in this many consecutive attempts, each of which could list the target.
  private static let readFailuresMax = 3

  private let member: any ArchiveHost
  private let target: BackupTarget
  private let progress: ArchiveProgress
  private let wakeups: Mailbox<Void>
  /// The object at which the last attempts have failed, and their number.
  private var readFailures: (object: BackupObject, count: Int)?

  init(
    member: any ArchiveHost,
    target: BackupTarget,
    progress: ArchiveProgress,
    wakeups: Mailbox<Void>
  ) {
    self.member = member
    self.target = target
    self.progress = progress
    self.wakeups = wakeups
  }

  /// Runs until `wakeups` is closed.
  func run() {
    WorkerThread.lowerPriority()
    member.removeTemporaryStores()
    var backoff = Backoff(min: .seconds(1), max: .seconds(30))
    var pause = Duration.zero
    while wakeups.sleep(nanoseconds: pause.wholeNanoseconds) {
      pause = SegmentUploader.stepInterval
      guard let job = nextJob() else { continue }
      let start = MonotonicTime.now
      do {
        if let reason = job.reason { try run(job, reason) }
        backoff.reset()
        progress.noteSuccess(of: .verification)
      } catch {
        if error is ReplicaUnavailable || wakeups.hasClosed { continue }
        progress.noteFailure(of: .verification, "cannot read the backup to verify it: \(error)")
        pause = max(backoff.next(), start.age)
      }
    }
  }

  /// Nil while there is nothing that could be verified.
  private func nextJob() -> Job? {
    let state: ArchiveProgress.State = progress.current
    guard !member.isStopping, let stream = state.stream, let base = stream.auditedBase,
      let position = stream.newestOwnState(from: base)
    else { return nil }
    let reason = state.ledger?.reasonToVerify(
      base: base.end.index,
      oldestNeeded: stream.oldestNeeded,
      interval: target.verifyInterval,
      now: .now
    )
    return Job(
      stream: stream,
      base: base,
      position: position,
      keys: state.keys,
      reason: reason
    )
  }

  private func run(_ job: Job, _ reason: BackupLedger.Reason) throws {
    let start = MonotonicTime.now
    var metadata: Logger.Metadata = [
      "revision": .revision(job.position.revision), "reason": "\(reason.rawValue)",
      "url": "\(target.url(of: job.stream.history))",
    ]
    member.logger.info("verifying the backup", metadata: metadata)
    do {
      let limitation = try countingReadFailures { try verify(job) }
      let result = Martletpb.BackupVerification(
        position: job.position.message,
        time: Timestamp.now.milliseconds,
        baseIndex: job.base.end.index.rawValue,
        limitation: limitation ?? ""
      )
      progress.updateLedger(of: job.stream) { $0.noteVerified(result) }
      metadata["took"] = .duration(start.age)
      metadata["limitation"] = limitation.map { .string($0) }
      member.logger.info("verified the backup", metadata: metadata)
    } catch let defect as PointCheck.Defect {
      try confirmLeadership(in: job.stream.term)
      progress.updateLedger(of: job.stream) { $0.noteFailure("\(defect)", at: job.position.index) }
      progress.update { $0.counters.failedVerifications += 1 }
      metadata["cause"] = "\(defect)"
      member.logger.error(
        "the verification of the backup has failed; uploading a new base snapshot",
        metadata: metadata
      )
    }
  }

  /// Converts a `ReadFailure` that persists into a `Defect`, because only a new base snapshot can
  /// resolve it.
  private func countingReadFailures(_ attempt: () throws -> String?) throws -> String? {
    let earlier = readFailures.take()
    do {
      return try attempt()
    } catch let failure as PointCheck.ReadFailure {
      var count = 1
      if let earlier, earlier.object == failure.object { count += earlier.count }
      guard count < Self.readFailuresMax else { throw PointCheck.Defect(failure.description) }
      readFailures = (failure.object, count)
      throw failure
    }
  }

  /// Throws if there is a later leader. It may have pruned the objects before this member has learned of it.
  private func confirmLeadership(in term: Term) throws(ReplicaUnavailable) {
    try member.catchUp()
    guard try member.call(.position()).term == term else { throw ReplicaUnavailable() }
  }

  /// Returns why the objects were only read; nil if the store was rebuilt.
  private func verify(_ job: Job) throws -> String? {
    let history = job.stream.history
    try progress.current.targetMark?.require(in: target.store)
    let recent = progress.current.recentUploads
    let bases = try target.bases(of: history, including: recent)
    guard bases.contains(where: { $0.name == job.base.name }) else {
      throw PointCheck.Defect("the object \(job.base.name) is missing")
    }
    var source = BackupSource(
      BackupLocation(target.location, history),
      in: target.store,
      keys: job.keys,
      memory: member.memory
    )
    source.parallelReadsMax = Self.parallelReadsMax
    let check = try PointCheck(
      job.base,
      segments: try target.segments(of: history, after: job.base.end, including: recent),
      leadingTo: job.position,
      in: source
    )
    var sliceStart = MonotonicTime.now
    /// Returns whether it has paused. Throws when the verification is no longer wanted.
    func pace() throws -> Bool {
      guard sliceStart.age >= Self.slice else { return false }
      guard wakeups.sleep(nanoseconds: min(sliceStart.age, Self.pauseMax).wholeNanoseconds),
        progress.current.stream?.continues(job.stream) == true
      else { throw ReplicaUnavailable() }
      sliceStart = .now
      return true
    }
    func content() throws -> PointCheck.Content? { try ownContent(at: job.position) }
    if InjectedBug.verifiedUnread.isOn { return nil }
    guard let limitation = try member.rebuild(check, content: content, pace: pace) else {
      return nil
    }
    try check.read { _, _, _ in _ = try pace() }
    return limitation
  }

  /// The hash of the member's keys and values at `position`; nil if a compaction has overtaken it.
  private func ownContent(at position: StreamPosition) throws -> PointCheck.Content? {
    if let hash = try member.hashKV(at: position.revision) {
      return PointCheck.Content(hash, requestedAt: position.revision)
    }
    // A revision that is compacted can be hashed only as the current one.
    let current = Revision(0)
    guard member.status.replica.applied == position.index,
      let hash = try member.hashKV(at: current),
      try member.call(.position()).index == position.index
    else { return nil }
    return PointCheck.Content(hash, requestedAt: current)
  }
}
