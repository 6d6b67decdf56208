import Glibc
import Logging
import MartletThreads
import Synchronization

/// Passes log lines to a thread that writes them. Thread-safe: all mutable state is guarded by `mutex`.
///
/// A caller waits a moment for its line, so that normally the line is written before a response is sent or the process is
/// killed. Once a line takes longer, the output counts as stalled and no caller waits until the thread has caught up.
final class LogLines: @unchecked Sendable {
  struct Line {
    var bytes: [UInt8]
    var level: Logger.Level
  }

  private static let linePatienceNanoseconds: UInt64 = 50_000_000
  /// How long the remaining lines may take when the log is closed or the process exits.
  private static let flushPatienceNanoseconds: UInt64 = 3_000_000_000
  /// Further lines are dropped while this many bytes wait for a stalled output.
  private static let waitingBytesMax = 4 << 20

  /// The queues whose lines must be written before the process exits.
  private static let open: Mutex<[LogLines]> = {
    atexit { for lines in LogLines.open.withLock({ $0 }) { lines.flush() } }
    return Mutex([])
  }()

  private let mailbox = Mailbox<Line?>()
  // The counters and `isStalled` are guarded by `mutex`; `progress` signals a change of `writtenCount`.
  private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
  private let progress = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
  private var addedCount = 0
  private var writtenCount = 0
  private var droppedCount = 0
  private var waitingBytes = 0
  private var isStalled = false

  init() {
    pthread_mutex_init(mutex, nil)
    var attributes = pthread_condattr_t()
    pthread_condattr_init(&attributes)
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
    pthread_cond_init(progress, &attributes)
    pthread_condattr_destroy(&attributes)
  }

  deinit {
    pthread_cond_destroy(progress)
    pthread_mutex_destroy(mutex)
    progress.deallocate()
    mutex.deallocate()
  }

  /// Starts the thread. `body` gets a function that waits for the next line, and returns nil after `close`. A line counts
  /// as written when the next one is requested.
  func start(_ body: @escaping @Sendable (_ nextLine: () -> Line?) -> Void) throws(ThreadError) {
    try WorkerThread(name: "martlet-logger") { [self] in
      var batch: [Line?] = []
      var position = 0
      body {
        if position > 0, let line = batch[position - 1] { noteWritten(line) }
        if position == batch.count {
          mailbox.takeAll(into: &batch)
          position = 0
        }
        position += 1
        return batch[position - 1]
      }
    }.detach()
    Self.open.withLock { $0.append(self) }
  }

  func add(_ line: Line) {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    guard waitingBytes + line.bytes.count <= Self.waitingBytesMax else {
      droppedCount += 1
      return
    }
    waitingBytes += line.bytes.count
    addedCount += 1
    mailbox.post(line)
    if !isStalled { waitUntilWritten(nanoseconds: Self.linePatienceNanoseconds) }
  }

  /// Returns the number of lines that were dropped since the last call; 0 while the output is stalled.
  func takeDroppedCount() -> Int {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    return isStalled ? 0 : exchange(&droppedCount, with: 0)
  }

  /// Waits for the lines that were added so far, within a limit.
  func flush() {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    waitUntilWritten(nanoseconds: Self.flushPatienceNanoseconds)
  }

  /// Ends the thread once it has written all lines.
  func close() {
    Self.open.withLock { $0.removeAll { $0 === self } }
    mailbox.post(nil)
  }

  private func noteWritten(_ line: Line) {
    pthread_mutex_lock(mutex)
    writtenCount += 1
    waitingBytes -= line.bytes.count
    if writtenCount == addedCount { isStalled = false }
    pthread_mutex_unlock(mutex)
    pthread_cond_broadcast(progress)
  }

  /// Waits for the lines that were added so far. The caller holds `mutex`.
  private func waitUntilWritten(nanoseconds: UInt64) {
    let wanted = addedCount
    var deadline = MonotonicTime.now.advanced(byNanoseconds: nanoseconds).timespec
    while writtenCount < wanted, pthread_cond_timedwait(progress, mutex, &deadline) != ETIMEDOUT {}
    if writtenCount < wanted { isStalled = true }
  }
}
