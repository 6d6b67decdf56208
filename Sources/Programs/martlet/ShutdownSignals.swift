import Glibc
import MartletTerminal
import Synchronization

/// Handles SIGTERM and SIGINT. After `beginDraining`, the first signal asks for an orderly stop and the
/// second one ends the process at once. Before it, the first signal ends the process at once.
final class ShutdownSignals: Sendable {
  /// Shells report a process that was ended by a signal with this exit code plus the number of the
  /// signal.
  private static let exitCodeOfSignal: Int32 = 128

  private let isDraining = Atomic<Bool>(false)
  private let hasSignal = Atomic<Bool>(false)
  private let stream: AsyncStream<Int32>
  private let continuation: AsyncStream<Int32>.Continuation

  init() {
    (stream, continuation) = AsyncStream.makeStream(of: Int32.self)
    TerminationSignals.handle { [weak self] in self?.received($0) }
  }

  private func received(_ number: Int32) {
    // Before it serves clients, the process has nothing to drain, and its files are safe when it ends
    // at any time.
    guard isDraining.load(ordering: .acquiring) else { _exit(0) }
    if hasSignal.exchange(true, ordering: .relaxed) { _exit(Self.exitCodeOfSignal + number) }
    continuation.yield(number)
  }

  /// Call this when the process serves. The first signal is then returned by `first()` instead of
  /// ending the process.
  func beginDraining() {
    isDraining.store(true, ordering: .releasing)
  }

  /// Waits for the first signal. Returns nil when the task is cancelled before it comes.
  func first() async -> Int32? {
    for await number in stream { return number }
    return nil
  }
}
