import Glibc
import MartletStorage
import MartletThreads

/// Regularly returns malloc's free memory to the system, so that a member's size follows its data instead of its past peaks.
package struct HeapShrinker: Sendable {
  private static let pauseNanoseconds: ClosedRange<UInt64> = 5_000_000_000...120_000_000_000
  /// The pause as a multiple of the last run's processor time, during which other threads may have waited for a heap.
  private static let pauseFactor: UInt64 = 1000

  package init() {}

  /// Runs until the task is cancelled.
  package func run() async {
    let wakeUps = Mailbox<Void>()
    await BlockingWork.runJob(name: "martlet-heap", closing: wakeUps) {
      var pause: UInt64 = 0
      while wakeUps.sleep(nanoseconds: max(pause, Self.pauseNanoseconds.lowerBound)) {
        let start = Self.threadNanoseconds
        Heap.shrink()
        let used = Self.threadNanoseconds - start
        pause = min(used * Self.pauseFactor, Self.pauseNanoseconds.upperBound)
      }
    }
  }

  private static var threadNanoseconds: UInt64 {
    // Without the members of `timespec`, whose module depends on the order of this target's imports.
    var time: (seconds: UInt64, nanoseconds: UInt64) = (0, 0)
    withUnsafeMutablePointer(to: &time) {
      _ = clock_gettime(CLOCK_THREAD_CPUTIME_ID, UnsafeMutablePointer(OpaquePointer($0)))
    }
    return time.seconds * 1_000_000_000 + time.nanoseconds
  }
}
