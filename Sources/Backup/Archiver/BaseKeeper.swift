import Logging
import MartletBackupFormat
import MartletBase
import MartletCrypto
import MartletInternalProto
import MartletObjectStore
import MartletProto
import MartletReplica
import MartletThreads

/// The thread that keeps the history restorable while this member uploads it. It compares the stream with the target's
/// listing, uploads base snapshots, and prunes. Segments do not wait for any of this.
final class BaseKeeper {
  /// The result of listing the newest base snapshot and the segments after it.
  private struct Audit {
    var stream: ArchiveProgress.Stream
    var bases: [BackupObject]
    var chain: BasePolicy.Chain?
    /// The time until the next audit if the stream advances; an idle one waits longer.
    var interval: Duration
    let time = MonotonicTime.now

    func isCurrent(for now: ArchiveProgress.Stream) -> Bool {
      let limit =
        now.end.revision == stream.end.revision
        ? max(interval, BaseKeeper.idleAuditInterval) : interval
      return now.generation == stream.generation && time.age < limit
    }
  }

  private static let auditInterval = Duration.seconds(60)
  private static let idleAuditInterval = Duration.seconds(600)
  /// A long listing is repeated less often.
  private static let auditIntervalPerObject = Duration.milliseconds(20)
  private static let retryInterval = Duration.seconds(1)
  private static let baseRetryIntervalMax = Duration.seconds(300)

  private let member: any ArchiveHost
  private let target: BackupTarget
  private let progress: ArchiveProgress
  private let writer: BaseWriter
  private let policy: BasePolicy
  private var pruner: Pruner
  private var audit: Audit?
  private var keyChain = KeyChain()
  /// The base snapshots that were begun since none was due, and the earliest time for another.
  private var attempts = 0
  private var nextAttempt = MonotonicTime.now
  private var lastUpload: MonotonicTime?
  /// Whether the store has cancelled one of them.
  private var wasCancelled = false

  init(member: any ArchiveHost, target: BackupTarget, progress: ArchiveProgress, writer: BaseWriter)
  {
    self.member = member
    self.target = target
    self.progress = progress
    self.writer = writer
    policy = BasePolicy(retention: target.retention)
    pruner = Pruner(target: target, progress: progress, logger: member.logger)
  }

  /// Runs until `wakeups` is closed.
  func run(_ wakeups: Mailbox<Void>) {
    var pause = Duration.zero
    while wakeups.sleep(nanoseconds: pause.wholeNanoseconds) {
      pause = SegmentUploader.stepInterval
      do {
        try step()
      } catch {
        audit = nil
        pause = Self.retryInterval
        if error is ReplicaUnavailable || wakeups.hasClosed { continue }
        progress.noteFailure(of: .audits, "\(error)")
      }
    }
  }

  private func step() throws {
    guard let stream = progress.current.stream else {
      audit = nil
      attempts = 0
      nextAttempt = .now
      return progress.forgetLeaderFailures()
    }
    guard member.status.settingsVersion == progress.current.settingsVersion else { return }
    if audit?.isCurrent(for: stream) != true {
      audit = try makeAudit(of: stream)
      progress.noteSuccess(of: .audits)
    }
    guard let audit, let ledger = progress.current.ledger else { return }
    var chain = audit.chain
    chain?.lacksKeys = try reviewKeys(of: audit.bases)
    if let base = chain?.base {
      chain?.isInDoubt = ledger.needsBase(after: base.end.index)
      chain?.isIdle = stream.end.revision <= base.end.revision
    }
    chain?.replayCost += stream.replayCost - audit.stream.replayCost
    // Also while a base snapshot is due, because that may fail for lack of space.
    if chain?.isReadable == true { self.audit?.bases = pruner.prune(audit.bases, within: ledger) }
    let earliest: RestorePoint? = self.audit?.bases.first?.end
    progress.update { if $0.stream?.continues(stream) == true { $0.stream?.earliest = earliest } }
    guard let reason = policy.reason(for: chain, now: .now) else {
      attempts = 0
      wasCancelled = false
      return progress.noteSuccess(of: .bases)
    }
    let isOptional = reason == .age || reason == .longLog
    guard .now >= nextAttempt, lastUpload?.age ?? ledger.baseDelay >= ledger.baseDelay,
      !(isOptional && (member.isStopping || pruner.hasMore)),
      try writer.prepare(for: stream, above: LogIndex(ledger.record.doubtIndex))
    else { return }
    self.audit = nil
    try progress.current.targetMark?.require(in: target.store)
    do {
      try uploadBase(for: stream, reason)
      progress.noteSuccess(of: .bases)
      // Otherwise the next audit shows whether it has helped.
      if isOptional { attempts = 0 }
    } catch let error where !(error is ReplicaUnavailable) && !member.isStopping {
      if case BaseWriter.Failure.cancelled = error { wasCancelled = true }
      progress.noteFailure(of: .bases, "\(error)")
    }
  }

  /// Reads the beginning of one base snapshot at most. Returns whether a new one is needed to carry an earlier key.
  private func reviewKeys(of bases: [BackupObject]) throws -> Bool {
    guard let key = progress.current.keys.first else { return false }
    keyChain.add(target.keys.known)
    try keyChain.readNext(of: bases, from: target.store)
    let missing: UInt64? = keyChain.missingKey(beside: key)
    progress.update { $0.lostKey = missing }
    return keyChain.needsBase(with: key)
  }

  private func makeAudit(of stream: ArchiveProgress.Stream) throws -> Audit {
    let state = progress.current
    try state.targetMark?.require(in: target.store)
    let recent = state.recentUploads
    let bases = try target.bases(of: stream.history, including: recent)
    var audit = Audit(stream: stream, bases: bases, interval: Self.auditInterval)
    var latest: RestorePoint?
    if let base = bases.last {
      let listed = try target.segments(of: stream.history, after: base.end, including: recent)
      let segments = BackupCatalog(stream.history, objects: listed).chain(after: base.end.index)
      let end = segments.last?.end ?? base.end
      latest = end
      audit.interval += Self.auditIntervalPerObject * listed.count
      audit.chain = BasePolicy.Chain(
        base: base,
        isReadable: try target.isReadable(base, with: state.keys.first),
        isComplete: end.index >= stream.end.index,
        replayCost: segments.reduce(0) { $0 + BasePolicy.replayCost(of: $1) }
      )
    }
    let isComplete = audit.chain?.isComplete == true
    if !isComplete, stream.coverage == .confirmed {
      progress.update { $0.counters.gaps += 1 }
      member.logger.warning(
        "objects of the backup are missing: later changes can be restored once a new base snapshot is uploaded",
        metadata: ["url": "\(target.url(of: stream.history))"]
      )
    }
    progress.noteAudit(of: stream, audit.chain, latest: latest)
    return audit
  }

  private func uploadBase(for stream: ArchiveProgress.Stream, _ reason: BasePolicy.Reason) throws {
    let start = MonotonicTime.now
    defer {
      nextAttempt = .after(
        min(Self.retryInterval * (1 << min(attempts, 10)), Self.baseRetryIntervalMax)
      )
      attempts += 1
    }
    member.logger.info(
      "uploading a base snapshot",
      metadata: ["reason": "\(reason.rawValue)", "url": "\(target.url(of: stream.history))"]
    )
    let (base, end) = try writer.write(for: stream, keys: keyChain, isUrgent: wasCancelled)
    lastUpload = .now
    progress.noteUploaded(base, end: end)
    member.logger.info(
      "uploaded a base snapshot",
      metadata: [
        "revision": .revision(end.revision), "bytes": .stringConvertible(base.bytes),
        "took": .duration(start.age),
      ]
    )
  }
}
