import Glibc
import Logging
import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletMember
import MartletObjectStore
import MartletProto
import MartletReplica
import MartletTelemetry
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
    var level: FeatureLevel
    /// Nil if it is not due.
    var reason: BackupLedger.Reason?
  }

  /// Gives the thread, and those that it starts, a tenth of the weight of the others.
  private static let niceness: Int32 = 10
  private static let parallelReadsMax = 2
  /// After working for this time, the thread pauses as long, which leaves the disk and the network to clients.
  private static let slice = Duration.milliseconds(50)
  private static let pauseMax = Duration.milliseconds(500)
  /// An object counts as damaged after it has failed in this many consecutive attempts, each of which could list the target.
  private static let readFailuresMax = 3

  private let member: LocalMember
  private let target: BackupTarget
  private let progress: ArchiveProgress
  private let rebuilder: StoreRebuilder
  private let wakeups: Mailbox<Void>
  /// The object at which the last attempts have failed, and their number.
  private var readFailures: (object: BackupObject, count: Int)?

  init(
    member: LocalMember,
    target: BackupTarget,
    progress: ArchiveProgress,
    rebuilder: StoreRebuilder,
    wakeups: Mailbox<Void>
  ) {
    self.member = member
    self.target = target
    self.progress = progress
    self.rebuilder = rebuilder
    self.wakeups = wakeups
  }

  /// Runs until `wakeups` is closed.
  func run() {
    _ = nice(Self.niceness)
    rebuilder.removeFiles()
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
    let (state, level) = (progress.current, member.status.featureLevel)
    guard !member.isStopping, let stream = state.stream, let base = stream.auditedBase,
      let position = stream.newestOwnState(from: base)
    else { return nil }
    let reason = state.ledger?.reasonToVerify(
      base: base.end.index,
      oldestNeeded: stream.oldestNeeded,
      level: level,
      interval: target.verifyInterval,
      now: .now
    )
    return Job(
      stream: stream,
      base: base,
      position: position,
      keys: state.keys,
      level: level,
      reason: reason
    )
  }

  private func run(_ job: Job, _ reason: BackupLedger.Reason) throws {
    let start = MonotonicTime.now
    var metadata: Logger.Metadata = [
      "revision": .number(job.position.revision), "reason": "\(reason.rawValue)",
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
      progress.updateLedger(of: job.stream) { $0.noteVerified(result, level: job.level) }
      metadata["took"] = .took(since: start)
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
    let recent = progress.current.recentUploads
    let bases = try target.bases(of: history, including: recent)
    guard bases.contains(where: { $0.name == job.base.name }) else {
      throw PointCheck.Defect("the object \(job.base.name) is missing")
    }
    var source = BackupSource(
      BackupLocation(target.location, history),
      in: target.store,
      keys: job.keys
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
    guard let limitation = try rebuilder.rebuild(check, at: job.position, pace: pace) else {
      return nil
    }
    try check.read { _, _, _ in _ = try pace() }
    return limitation
  }
}
