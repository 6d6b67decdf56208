import Glibc
import MartletObjectStore
import MartletThreads
import Synchronization

/// Thrown when a signal has interrupted the operation.
struct Interrupted: Error, CustomStringConvertible {
  let signal: Int32

  var description: String { "interrupted by signal \(signal)" }
}

/// Handles SIGINT, SIGTERM and SIGHUP during operations that must remove their files when they are interrupted.
/// The first signal makes the next progress report throw; a later one ends the process immediately. A signal in
/// the same second does not count, because `timeout` and closing terminals send theirs twice.
enum SignalHandler {
  private static let received = Atomic<Int32>(0)
  private static let receivedAt = Atomic<UInt64>(0)
  private static let repetitionNanoseconds: UInt64 = 1_000_000_000
  private static let isWatched = Atomic<Bool>(false)
  private static let signals = [SIGINT, SIGTERM] + (isIgnored(SIGHUP) ? [] : [SIGHUP])
  private static let pollNanoseconds: UInt64 = 100_000_000

  /// True for SIGHUP under `nohup`.
  private static func isIgnored(_ number: Int32) -> Bool {
    let previous = signal(number, SIG_IGN)
    signal(number, previous)
    return previous != nil
  }

  /// Throws `Interrupted` when a signal has come since the first call, which installs the signal
  /// handlers.
  static func check() throws(Interrupted) {
    if !isWatched.exchange(true, ordering: .relaxed) {
      for number in signals { signal(number) { SignalHandler.note($0) } }
    }
    let number = received.load(ordering: .relaxed)
    if number != 0 { throw Interrupted(signal: number) }
  }

  /// Runs `body`, which may block in calls of `store`. After a signal, another thread cancels them, and any error
  /// of `body` is replaced by `Interrupted`.
  static func interrupting<Value>(
    _ store: any ObjectStore,
    _ body: () throws -> Value
  ) throws -> Value {
    try check()
    let end = Mailbox<Bool>()
    let watcher = try WorkerThread(name: "martlet-signals") {
      while !end.hasClosed {
        guard received.load(ordering: .relaxed) == 0 else { return store.cancel() }
        end.waitForElements(until: .now.advanced(byNanoseconds: pollNanoseconds))
      }
    }
    defer {
      end.close()
      watcher.join()
    }
    do {
      return try body()
    } catch {
      try check()
      throw error
    }
  }

  /// Restores the default handling of the signals.
  static func end() {
    guard isWatched.exchange(false, ordering: .relaxed) else { return }
    for number in signals { signal(number, SIG_DFL) }
  }

  /// Ends the process in the same way as the signal would have done.
  static func die(of interrupted: Interrupted) -> Never {
    signal(interrupted.signal, SIG_DFL)
    raise(interrupted.signal)
    exit(128 + interrupted.signal)
  }

  /// The signal handler.
  private static func note(_ number: Int32) {
    let now = MonotonicTime.now.nanoseconds
    let (isFirst, first) = receivedAt.compareExchange(expected: 0, desired: now, ordering: .relaxed)
    if isFirst { return received.store(number, ordering: .relaxed) }
    guard now > first + repetitionNanoseconds else { return }
    signal(number, SIG_DFL)
    raise(number)
  }
}
