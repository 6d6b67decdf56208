import Glibc
import MartletFiles
import MartletThreads
import Synchronization

/// Finds a hung or failing disk while no write would, by touching and syncing a directory. Thread-safe.
package final class DiskProbe: Sendable {
  private struct State {
    /// When the sync in flight began.
    var begin: MonotonicTime?
    var failure: String?
    /// Of the last sync.
    var duration: Duration = .zero
  }

  /// Shorter than the time for which an observer repeats its request.
  private static let patienceMin: Duration = .milliseconds(1500)
  private static let patienceMax: Duration = .seconds(6)

  private let path: String
  private let check = RepeatedCheck()
  private let state = Mutex(State())

  package init(directory: String) {
    path = directory
  }

  /// False if that is unknown.
  func sharesFileSystem(with other: DiskProbe) -> Bool {
    var own = stat()
    var others = stat()
    return stat(path, &own) == 0 && stat(other.path, &others) == 0 && own.st_dev == others.st_dev
  }

  /// `slowestSync` is that of the disk's recent writes. A disk that is known to be slow gets more time before it counts as hung.
  func failure(slowestSync: Duration) -> String? {
    state.withLock { state in
      let usual: Duration = max(slowestSync, state.duration)
      let patience: Duration = min(max(Self.patienceMin, usual * 2), Self.patienceMax)
      return state.begin.map { $0.age >= patience } == true ? "a sync hangs" : state.failure
    }
  }

  /// Returns whether a sync has succeeded, as `RepeatedCheck` counts it. The sync continues after `timeout`.
  package func run(within timeout: Duration) async -> Bool {
    await check.passes(within: timeout) { [self] in
      (try? await BlockingWork.run(name: "martlet-probe") { self.sync() }) ?? false
    }
  }

  private func sync() -> Bool {
    let begin: MonotonicTime = .now
    state.withLock { $0.begin = begin }
    var result = State()
    touch()
    do throws(FileError) {
      try Files.syncDirectory(path, .ifPossible)
    } catch {
      // A lack of descriptors says nothing about the disk.
      if error.code != EMFILE, error.code != ENFILE { result.failure = error.reason }
    }
    result.duration = begin.age
    state.withLock { $0 = result }
    return result.failure == nil
  }

  /// Without a change, a sync does not reach the device, a frozen file system or an NFS server.
  private func touch() {
    _ = utimensat(AT_FDCWD, path, nil, 0)
  }
}
