import Glibc
import Synchronization

/// Thrown when a signal has interrupted the operation.
struct Interrupted: Error, CustomStringConvertible {
  let signal: Int32

  var description: String { "interrupted by signal \(signal)" }
}

/// Handles SIGINT and SIGTERM during operations that must remove their files when they are interrupted.
/// The first signal makes the next progress report throw; the second one ends the process immediately.
enum SignalHandler {
  private static let received = Atomic<Int32>(0)
  private static let isWatched = Atomic<Bool>(false)
  private static let signals = [SIGINT, SIGTERM]

  /// Throws `Interrupted` when a signal has come since the first call, which installs the signal
  /// handlers.
  static func check() throws(Interrupted) {
    if !isWatched.exchange(true, ordering: .relaxed) {
      for number in signals { signal(number) { SignalHandler.note($0) } }
    }
    let number = received.load(ordering: .relaxed)
    if number != 0 { throw Interrupted(signal: number) }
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
    received.store(number, ordering: .relaxed)
    signal(number, SIG_DFL)
  }
}
