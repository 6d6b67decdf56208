import CoreMetrics
import Glibc
import MartletBase
import MartletFiles
package import MartletLog
import MartletMemberFiles
import MartletReplica
import MartletTelemetry
import MartletThreads
import Synchronization

/// Owns the log: writes what the replica hands over and reports when it is durable.
///
/// Its thread is the log's only writer. Everything that waits is written together and synced once: while the disk
/// works, the next batch gathers. Another thread prepares segments ahead, so that moving on to one costs nothing.
package final class LogWriter: Sendable {
  /// The writer's reports, made on its thread. Only `lacksRoom` comes from the thread that prepares
  /// segments.
  package enum Report: Sendable {
    case persisted(through: UInt64)
    /// The disk is full or fails. The writer keeps what is not durable and tries again until it is.
    case stalled(LogError)
    /// The disk takes writes again, and everything given so far is durable.
    case recovered
    /// The disk has run out of space for the next segment, or has space again. The rest of the
    /// current segment can still be written.
    case lacksRoom(Bool)
    /// One sync took so long that requests had to wait for it.
    case slow(nanoseconds: UInt64)
  }

  /// A sync that takes at least this long is reported, as in etcd.
  static let slowSyncNanoseconds: UInt64 = 1_000_000_000

  /// Nil stops the thread.
  private let mailbox = Mailbox<LogWork?>()
  private let preparations = Mailbox<Void>()
  private let worker: LogWriterWorker
  private let thread: WorkerThread
  private let preparer: WorkerThread

  init(
    log: SegmentedLog<PosixFileSystem>,
    in directory: DataDirectory,
    presence: FilePresence,
    metrics: MemberMetrics,
    report: @escaping @Sendable (Report) -> Void
  ) throws {
    let mailbox = mailbox
    let preparations = preparations
    let segments = log.preparer
    let reserve = SegmentReserve(directory)
    let preparer = try WorkerThread(name: "martlet-segment") {
      while preparations.takeOne() != nil { Self.prepare(segments, reserve, preparations, report) }
    }
    let worker = LogWriterWorker(
      log: log,
      presence: presence,
      metrics: metrics,
      preparations: preparations,
      report: report
    )
    self.worker = worker
    self.preparer = preparer
    do {
      thread = try WorkerThread(name: "martlet-log") { worker.run(mailbox) }
    } catch {
      preparations.close()
      preparer.join()
      throw error
    }
  }

  /// Prepares the next segment. While the disk is full, says so and goes on trying.
  private static func prepare(
    _ segments: SegmentPreparer<PosixFileSystem>,
    _ reserve: SegmentReserve,
    _ preparations: Mailbox<Void>,
    _ report: @Sendable (Report) -> Void
  ) {
    var lacksRoom = false
    while !preparations.hasClosed {
      do throws(LogError) {
        try reserve.prepareSegment(with: segments)
        break
      } catch {
        // The writer meets any other error too, when it needs the segment, and reports it.
        guard error.isDiskFull else { break }
        if !lacksRoom { report(.lacksRoom(true)) }
        lacksRoom = true
        usleep(retryMicroseconds)
      }
    }
    if lacksRoom { report(.lacksRoom(false)) }
  }

  /// How long to wait before trying again after the disk has refused something.
  fileprivate static let retryMicroseconds: UInt32 = 250_000

  func post(_ work: LogWork) {
    mailbox.post(work)
  }

  /// Writes what was posted, unless the disk refuses it, then ends the threads.
  func stop() {
    mailbox.post(nil)
    worker.giveUp()
    thread.join()
    preparations.close()
    preparer.join()
  }
}

/// The work of the writer's thread.
private final class LogWriterWorker: Sendable {
  /// The log, until the thread takes it. The thread closes its files when it ends.
  private let unstarted: Mutex<LogQueue<PosixFileSystem>?>
  private let presence: FilePresence
  private let metrics: MemberMetrics
  private let preparations: Mailbox<Void>
  private let report: @Sendable (LogWriter.Report) -> Void
  private let isGivingUp = Atomic<Bool>(false)

  /// How long writes may follow each other without a check that the files still exist.
  private static let presenceInterval: Duration = .seconds(5)

  init(
    log: SegmentedLog<PosixFileSystem>,
    presence: FilePresence,
    metrics: MemberMetrics,
    preparations: Mailbox<Void>,
    report: @escaping @Sendable (LogWriter.Report) -> Void
  ) {
    unstarted = Mutex(LogQueue(log))
    self.presence = presence
    self.metrics = metrics
    self.preparations = preparations
    self.report = report
  }

  /// Ends the retries of a thread whose disk keeps failing.
  func giveUp() {
    isGivingUp.store(true, ordering: .relaxed)
  }

  func run(_ mailbox: Mailbox<LogWork?>) {
    guard var queue = unstarted.withLock({ $0.take() }) else { return }
    var work: [LogWork?] = []
    var hasStopped = false
    var lastCheck: MonotonicTime = .now
    while !hasStopped {
      mailbox.takeAll(into: &work)
      for item in work {
        if let item { queue.add(item) } else { hasStopped = true }
      }
      let checksPresence: Bool = lastCheck.age >= Self.presenceInterval
      if checksPresence { lastCheck = .now }
      writeAll(&queue, checksPresence: checksPresence)
    }
    queue.log.noteShutdown()
  }

  /// Makes the waiting work durable. While the disk fails, retries until `giveUp` is called.
  private func writeAll(_ queue: inout LogQueue<PosixFileSystem>, checksPresence: Bool) {
    var isStalled = false
    while true {
      do throws(LogError) {
        // This comes first, because reopening would create a segment in a directory that has replaced the member's.
        if isStalled || checksPresence, let path = presence.findMissing() {
          throw .failed(.write, file: path, code: ENOENT)
        }
        if isStalled, let last = try queue.reopen() { report(.persisted(through: last)) }
        if queue.hasWork, let last = try write(&queue) { report(.persisted(through: last)) }
        if isStalled { report(.recovered) }
        return
      } catch {
        if !isStalled { report(.stalled(error)) }
        isStalled = true
        if isGivingUp.load(ordering: .relaxed) { return }
        usleep(LogWriter.retryMicroseconds)
      }
    }
  }

  /// Appends everything that waits and syncs once. Returns the sequence of the last write; nil when there was none.
  private func write(_ queue: inout LogQueue<PosixFileSystem>) throws(LogError) -> UInt64? {
    let begin = MonotonicTime.now
    try queue.append()
    let bytes = queue.appendedBytes
    let start = MonotonicTime.now
    let last = try queue.sync()
    metrics.logWrites.recordNanoseconds(Int64(clamping: start.nanoseconds(since: begin)))
    metrics.logSyncs.recordNanoseconds(since: start)
    let nanoseconds = MonotonicTime.now.nanoseconds(since: start)
    metrics.recent.noteSync(nanoseconds: nanoseconds)
    if nanoseconds >= LogWriter.slowSyncNanoseconds { report(.slow(nanoseconds: nanoseconds)) }
    metrics.logBytesWritten.increment(by: Double(bytes))
    if queue.log.needsPreparation { preparations.post(()) }
    return last
  }
}
