import CoreMetrics
import Glibc
import Logging
import MartletBase
import MartletEvents
import MartletMVCC
import MartletRaft
import MartletReplica
import MartletStorage
import MartletTelemetry
import MartletThreads

/// The thread for slow work on the store that must not hold up requests. `StoreQueue` schedules the
/// work.
final class FlushWorker: Sendable {
  enum Work: Sendable {
    case flush(ReplicaOutput.Flush)
    /// Remove compacted revisions, if there are any.
    case compact
    case stop
  }

  private let mailbox = Mailbox<Work>()
  private let thread: WorkerThread

  /// `reservedBytes` are those of `StoreQueue`. `report` is called on the thread.
  init(
    store: Store,
    storage: any RevisionStorage,
    quota: StoreQuota,
    reservedBytes: Int,
    activities: Activities,
    metrics: MemberMetrics,
    logger: Logger,
    report: @escaping @Sendable (StoreQueue.Report) -> Void
  ) throws {
    let mailbox = mailbox
    thread = try WorkerThread(name: "martlet-store") {
      var loop = FlushLoop(
        store: store,
        storage: storage,
        activities: activities,
        metrics: metrics,
        logger: logger,
        report: report,
        quota: quota,
        queue: StoreQueue(
          store,
          over: storage,
          quotaBytes: quota.bytesMax,
          reservedBytes: reservedBytes
        ),
        retention: RetentionLimits(quotaBytes: quota.bytesMax)
      )
      loop.run(mailbox)
    }
  }

  func post(_ work: Work) {
    mailbox.post(work)
  }

  /// Ends the thread once it has done what needs no waiting. Flushes and compactions that are left are made up for after
  /// the next start.
  func stop() {
    mailbox.post(.stop)
    thread.join()
  }
}

/// The body of the flush thread.
private struct FlushLoop {
  let store: Store
  let storage: any RevisionStorage
  let activities: Activities
  let metrics: MemberMetrics
  let logger: Logger
  let report: @Sendable (StoreQueue.Report) -> Void
  let quota: StoreQuota
  var queue: StoreQueue
  var retention: RetentionLimits
  var lastStep = MonotonicTime.now
  /// When the running compaction began; nil while there is none.
  var compactionStart: MonotonicTime?
  /// Its progress, and the most revisions that have waited for their deletion.
  var compaction: (activity: Activity, deletionCount: Int)?
  /// The revision of the last compaction that was logged.
  var lastCompacted = Revision(-1)
  /// When pages of the store's file were last given back to the system.
  var pagesDropped = MonotonicTime.now

  /// The shortest time after which pages are given back again.
  private static let dropPagesNanoseconds: UInt64 = 10_000_000_000

  mutating func run(_ mailbox: Mailbox<FlushWorker.Work>) {
    var work: [FlushWorker.Work] = []
    var isStopping = false
    while !isStopping || queue.next?.pauseNanoseconds == 0 {
      mailbox.takeAll(into: &work, until: queue.next.map { due($0.pauseNanoseconds) })
      queue.quotaBytes = quota.bytesMax
      queue.isMemoryPressed = quota.memory.isPressed
      retention.change(quotaBytes: queue.quotaBytes)
      for item in work {
        switch item {
        case .flush(let flush): queue.add(flush)
        case .compact: queue.compact()
        case .stop: isStopping = true
        }
      }
      if let next = queue.next, MonotonicTime.now >= due(next.pauseNanoseconds) { take(next.step) }
    }
  }

  private func due(_ pauseNanoseconds: UInt64) -> MonotonicTime {
    lastStep.advanced(byNanoseconds: pauseNanoseconds)
  }

  private mutating func take(_ step: StoreQueue.Step) {
    let start = MonotonicTime.now
    let pauses =
      store.isCompactingIndex ? metrics.indexCompactionPauses : metrics.compactionPauses
    let outcome = queue.step()
    switch (step, outcome) {
    case (.commit, nil):
      metrics.commits.recordNanoseconds(since: start)
    case (.compact, nil):
      pauses.recordMilliseconds(since: start)
      compactionStart = compactionStart ?? start
      reportCompaction()
    case (_, .flushed):
      storage.cancelExports(where: retention.mustCancel)
      dropPagesIfDue()
    case (_, .compacted(let revision)):
      pauses.recordMilliseconds(since: start)
      noteCompacted(revision)
    case (_, .flushFailed(let error)):
      logger.error("flush failed; retrying", metadata: ["cause": "\(error)"])
    case (_, .compactionFailed(let error)):
      logger.error("compaction failed; it will resume later", metadata: ["cause": "\(error)"])
    default: break
    }
    if let outcome { report(outcome) }
    lastStep = MonotonicTime.now
    limitPins()
  }

  /// Revokes the pins of responses that have delayed a compaction for too long. Each response logs its own client.
  private mutating func limitPins() {
    let isOverdue = retention.mustRevokePins(
      isBlocked: store.isCompactionBlockedByPin,
      bytesInUse: store.bytesInUse,
      memory: quota.memory,
      isDiskFull: queue.lacksRoom,
      now: lastStep.nanoseconds
    )
    if isOverdue { store.revokePins() }
  }

  /// Counts only the deletions, which take most of a compaction's time.
  private mutating func reportCompaction() {
    let waiting = store.waitingDeletions
    let activity = compaction?.activity ?? activities.begin(.compaction)
    let total = max(compaction?.deletionCount ?? 0, waiting)
    activity.update(done: total - waiting, of: total)
    compaction = (activity, total)
  }

  private mutating func noteCompacted(_ revision: Revision) {
    compaction?.activity.end()
    compaction = nil
    // When the member starts, it looks for a compaction that was not finished. Often there is none, and then there is
    // nothing to record.
    guard let start = compactionStart else { return }
    compactionStart = nil
    metrics.compactions.recordMilliseconds(since: start)
    // A range compaction leaves the store's compacted revision as it was.
    guard revision > lastCompacted else { return }
    lastCompacted = revision
    metrics.lastCompaction.record(time(nil))
    logger.log(.compacted, ["compact-revision": .number(revision), "took": .took(since: start)])
  }

  /// Gives the store's resident pages back to the system from time to time, so that resident memory does not grow to the
  /// size of the store.
  private mutating func dropPagesIfDue() {
    let now = MonotonicTime.now
    guard now.nanoseconds(since: pagesDropped) >= Self.dropPagesNanoseconds else { return }
    pagesDropped = now
    storage.dropResidentPages()
  }
}
