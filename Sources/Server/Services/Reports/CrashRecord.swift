import MartletBase
import MartletMember
import MartletMemberFiles
package import MartletThreads
import Synchronization

/// Counts the starts that follow a crash or a kill. Its file exists from the time when the member serves until a clean stop,
/// and no decision depends on it. Thread-safe.
package final class CrashRecord: Sendable {
  private let file: RecordFile
  private let tasks: FailingTasks
  /// In seconds since 1970.
  private let starts = Mutex<[Int64]>([])

  private static let periodSeconds: Int64 = 3600
  private static let countMax: Int = 100
  private static var now: Int64 { SystemTime.wallNanoseconds / 1_000_000_000 }

  init(in dataDirectory: String, _ tasks: FailingTasks) {
    file = RecordFile(StateFile.crashes.path(in: dataDirectory))
    self.tasks = tasks
  }

  /// Those within the last hour, and since the last clean stop.
  package var recentCount: Int {
    let now: Int64 = Self.now
    return starts.withLock { $0 }.count(where: (now - Self.periodSeconds...now).contains)
  }

  /// The background job. A failure that ends the member counts as a crash.
  package func run(_ fatal: FailureLatch) async {
    await tasks.attempt("recording the start") {
      try await BlockingWork.run(name: "martlet-crashes") { try self.noteStart() }
    }
    guard await fatal.wait() == nil else { return }
    await tasks.attempt("recording the stop") {
      try await BlockingWork.run(name: "martlet-crashes") { try self.file.remove() }
    }
  }

  private func noteStart() throws {
    let earlier: [Int64]? = file.read()?["starts"]?.split(separator: " ").compactMap { Int64($0) }
    let all: [Int64] = earlier.map { $0.suffix(Self.countMax - 1) + [Self.now] } ?? []
    starts.withLock { $0 = all }
    try file.write(["starts": all.map(String.init).joined(separator: " ")])
  }
}
