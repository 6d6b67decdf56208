import MartletFiles
import MartletThreads
import Synchronization

/// Finds a hung or failing disk while no write would, by syncing the log's directory. Thread-safe.
final class DiskProbe: Sendable {
  private struct State {
    /// When the sync in flight began.
    var begin: MonotonicTime?
    var failure: String?
  }

  /// Shorter than the time for which an observer repeats its request.
  private static let patience: Duration = .milliseconds(1500)

  private let path: String
  private let work = BlockingWork()
  private let state = Mutex(State())

  init(directory: String) {
    path = directory
  }

  /// Whether a sync is in flight that may still succeed.
  var isPending: Bool { state.withLock { $0.begin != nil } && failure == nil }

  var failure: String? {
    state.withLock { state in
      state.begin.map { $0.age >= Self.patience } == true ? "a sync hangs" : state.failure
    }
  }

  /// The sync continues after `timeout`.
  func run(within timeout: Duration) async {
    try? await work.run(name: "martlet-probe", about: "the disk", within: timeout) { [self] in
      state.withLock { $0.begin = .now }
      var result = State()
      do throws(FileError) {
        try Files.syncDirectory(path, .ifPossible)
      } catch {
        result.failure = error.reason
      }
      state.withLock { $0 = result }
    }
  }
}
