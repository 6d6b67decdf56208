import CoreMetrics
import Glibc
package import Logging
import MartletBase
package import MartletConfiguration
import MartletJSON
import MartletThreads
import Synchronization

/// The audit log of a member. Callers append lines to a bounded buffer, which a thread of its own writes at intervals, so
/// no caller ever waits for the disk. Load loses no line: at half of the buffer new requests are rejected, and the last
/// quarter is for abridged lines of those in flight. Lines that a failed or hung disk loses are counted. Thread-safe.
package final class AuditLog: Sendable {
  /// Failed requests whose lines are rate-limited, because any client can cause them at will.
  package enum Throttle: Int, Sendable, CaseIterable {
    /// Denied, or not authenticated.
    case denied
    /// Over a limit.
    case limited
  }

  /// `Sendable` because the buffer owns its memory and copies what is appended.
  private struct State: ~Copyable, @unchecked Sendable {
    var lines = ByteWriter()
    /// Since the start.
    var lostLines = 0
    /// Lost lines that no marker line reports yet, and when the first of them was lost.
    var unreportedLines = 0
    var firstLossTime: Int64 = 0
    /// Nil while lines are written.
    var failure: String?
    var rotationFailure: String?
    /// By `Throttle`: the requests without a line that no summary line reports yet.
    var suppressed: [Int] = [0, 0]
    /// Nil once the thread has taken it.
    var file: AuditFile?
    var lostCounter: Counter?
    var isStopping = false
  }

  private static let writeIntervalMicroseconds: UInt32 = 20_000
  private static let summaryIntervalNanoseconds: UInt64 = 1_000_000_000
  /// How long a stop waits for the remaining lines.
  private static let stopTimeout = Duration.seconds(5)
  /// A write that takes longer is hung, and no longer a reason to reject requests.
  private static let writeNanosecondsMax: UInt64 = 5_000_000_000

  package let settings: AuditSettings
  private let bufferBytesMax: Int
  private let logger: Logger
  private let state: Mutex<State>
  private let stopped = OneShot<Bool>()
  /// Whether the buffer is more than half full. It changes only under the lock of `state`.
  private let hasBacklog = Atomic<Bool>(false)
  /// When the thread began its latest write, in nanoseconds of the monotonic clock.
  private let lastWrite = Atomic<UInt64>(SystemTime.monotonicNanoseconds)
  /// By `Throttle`.
  private let limiters: [LogRateLimiter] = [
    LogRateLimiter(burst: 1000, perSecond: 100), LogRateLimiter(burst: 100, perSecond: 10),
  ]
  /// A disk that is nearly full may fail and recover at every write.
  private let failureLogRate = LogRateLimiter(burst: 10, perSecond: 1)

  /// Opens the file.
  package init(
    _ settings: AuditSettings,
    bufferBytesMax: Int? = nil,
    logger: Logger
  ) throws(ConfigurationError) {
    self.settings = settings
    self.bufferBytesMax = bufferBytesMax ?? settings.bufferBytesMax
    self.logger = logger
    let file: AuditFile
    do {
      file = try AuditFile(settings)
    } catch {
      throw .invalid("--audit-log: cannot open \(settings.path): \(error.reason).")
    }
    state = Mutex(State(file: file))
  }

  deinit {
    state.withLock { $0.file?.close() }
  }

  /// The lines lost since the start, and why lines are being lost now.
  package var status: (lostLines: Int, failure: String?) {
    state.withLock { ($0.lostLines, $0.failure) }
  }

  /// Why the file is full and has not been rotated. Lines are still written to it.
  package var rotationFailure: String? { state.withLock { $0.rotationFailure } }

  /// Starts the thread, which runs until `stop`.
  package func start(metrics: MemberMetrics?) {
    let file: AuditFile? = state.withLock {
      $0.lostCounter = metrics?.auditLinesLost
      return $0.file.take()
    }
    guard let file else { return }
    // Lines are buffered until the thread runs.
    Task { await BlockingWork.runToEnd(name: "martlet-audit") { [self] in run(file) } }
  }

  /// Writes the remaining lines and closes the file. A hung disk delays this only for a limited time.
  package func stop() async {
    state.withLock { $0.isStopping = true }
    // Unstructured, so that a cancelled caller waits too.
    let isStopped: Bool = await Task { [stopped] in
      await withTimeout(Self.stopTimeout) { await stopped.wait(ifCancelled: false) }
    }.value
    if !isStopped { logger.warning("the last lines of the audit log could not be written in time") }
  }

  /// Whether a failed request may have a line. If not, a summary line counts it. `now` is in nanoseconds of the
  /// monotonic clock.
  package func admit(_ throttle: Throttle, now: UInt64) -> Bool {
    if limiters[throttle.rawValue].admit(now: now) != nil { return true }
    state.withLock { $0.suppressed[throttle.rawValue] += 1 }
    return false
  }

  /// Whether lines arrive faster than a working disk takes them, so that audited requests must be rejected.
  package var isOverloaded: Bool {
    hasBacklog.load(ordering: .relaxed)
      && SystemTime.monotonicNanoseconds
        < lastWrite.load(ordering: .relaxed) + Self.writeNanosecondsMax
  }

  /// Appends one line of any length, which includes its newline. Returns false if only an abridged one may fit.
  package func offer(_ line: UnsafeRawBufferPointer) -> Bool {
    append(line, upTo: bufferBytesMax / 4 * 3)
  }

  /// Appends one abridged line, which includes its newline.
  package func append(_ line: UnsafeRawBufferPointer) {
    guard !append(line, upTo: bufferBytesMax) else { return }
    noteLost(1, "the buffer is full because writes are too slow")
  }

  private func append(_ line: UnsafeRawBufferPointer, upTo bytesMax: Int) -> Bool {
    state.withLock { state in
      let bytes: Int = state.lines.count + line.count
      if bytes > bufferBytesMax / 2 { hasBacklog.store(true, ordering: .relaxed) }
      guard bytes <= bytesMax else { return false }
      state.lines.append(line)
      return true
    }
  }

  /// Appends a marker line that says whose change of a setting ends this log. The line of that request may come too late.
  package func noteClosing(for setting: String, by user: String) {
    var line = ByteWriter()
    Self.beginMarker("closed", in: &line)
    line.append(text: #","setting":"#)
    line.append(quoted: setting)
    line.append(text: #","user":"#)
    line.append(quoted: user)
    line.append(text: "}\n")
    append(line.bytes)
  }

  private func noteLost(_ count: Int, _ reason: String) {
    let isNew: Bool = state.withLock { state in
      if state.unreportedLines == 0 { state.firstLossTime = SystemTime.wallNanoseconds }
      state.lostLines += count
      state.unreportedLines += count
      state.lostCounter?.increment(by: count)
      return exchange(&state.failure, with: reason) == nil
    }
    guard isNew, failureLogRate.admit() != nil else { return }
    logger.error(
      "cannot write the audit log; lines are being lost",
      metadata: ["path": "\(settings.path)", "error": "\(reason)"]
    )
  }
}

// The thread.
extension AuditLog {
  private func run(_ opened: AuditFile) {
    var file = opened
    var batch = ByteWriter()
    var nextSummary: UInt64 = 0
    var isLast = false
    while !isLast {
      usleep(Self.writeIntervalMicroseconds)
      reportLoss(to: &file, isLast: false)
      state.withLock { state in
        swap(&state.lines, &batch)
        hasBacklog.store(false, ordering: .relaxed)
        isLast = state.isStopping
      }
      let now = SystemTime.monotonicNanoseconds
      if isLast || now >= nextSummary {
        appendSummaries(to: &batch)
        nextSummary = now + Self.summaryIntervalNanoseconds
      }
      lastWrite.store(now, ordering: .relaxed)
      let failure: (reason: String, lostLines: Int)? = file.write(batch.bytes) {
        lastWrite.store(SystemTime.monotonicNanoseconds, ordering: .relaxed)
      }
      if let failure { noteLost(failure.lostLines, failure.reason) }
      noteRotation(failure: file.checkRotation())
      if exchange(&file.wasRecreated, with: false) {
        logger.warning(
          "the audit log was removed, and has been created again",
          metadata: ["path": "\(settings.path)"]
        )
      }
      // Frees the memory that a stall has taken.
      if batch.count > bufferBytesMax / 4 { batch = ByteWriter() }
      batch.removeAll()
    }
    reportLoss(to: &file, isLast: true)
    file.close()
    stopped.give(true)
  }

  private func noteRotation(failure: String?) {
    let previous: String? = state.withLock { exchange(&$0.rotationFailure, with: failure) }
    guard let failure, previous == nil, failureLogRate.admit() != nil else { return }
    logger.error(
      "cannot rotate the audit log; the file continues to grow",
      metadata: ["path": "\(settings.path)", "error": "\(failure)"]
    )
  }

  /// Tries to write a marker line for the lines that were lost. Its success ends the failure, so it waits for space: a nearly
  /// full disk may take the marker, but no request's line.
  private func reportLoss(to file: inout AuditFile, isLast: Bool) {
    let (count, since) = state.withLock { ($0.unreportedLines, $0.firstLossTime) }
    guard count > 0, isLast || file.hasRoom() else { return }
    var line = ByteWriter()
    Self.beginMarker("lost", in: &line)
    line.append(text: #","lines":"#)
    line.append(decimal: count)
    line.append(text: #","since":""#)
    line.append(timestamp: since / 1000 * 1000, digitsMin: 6)
    line.append(text: "\"}\n")
    guard file.write(line.bytes) == nil, !isLast else { return }
    let hasRecovered: Bool = state.withLock { state in
      state.unreportedLines -= count
      if state.unreportedLines == 0 { state.failure = nil }
      return state.unreportedLines == 0
    }
    guard hasRecovered, failureLogRate.admit() != nil else { return }
    logger.notice(
      "the audit log is being written again",
      metadata: ["path": "\(settings.path)", "lost-lines": "\(count)"]
    )
  }

  private func appendSummaries(to batch: inout ByteWriter) {
    for throttle in Throttle.allCases {
      let count: Int = state.withLock { exchange(&$0.suppressed[throttle.rawValue], with: 0) }
      guard count > 0 else { continue }
      Self.beginMarker("suppressed", in: &batch)
      batch.append(text: throttle == .denied ? #","denied":"# : #","limited":"#)
      batch.append(decimal: count)
      batch.append(text: "}\n")
    }
  }

  private static func beginMarker(_ event: StaticString, in line: inout ByteWriter) {
    line.append(text: #"{"time":""#)
    line.append(timestamp: SystemTime.wallNanoseconds / 1000 * 1000, digitsMin: 6)
    line.append(text: #"","event":""#)
    line.append(text: event)
    line.append(text: "\"")
  }
}
