import Glibc
import MartletBase
package import MartletReplica
import MartletStorage
import MartletThreads

/// Returns malloc's free memory to the system as `HeapShrinkPolicy` says, so that a member's size follows its data instead of
/// its past peaks.
package struct HeapShrinker: Sendable {
  private let quota: StoreQuota

  package init(quota: StoreQuota) {
    self.quota = quota
  }

  /// Runs until the task is cancelled.
  package func run() async {
    let wakeUps = Mailbox<Void>()
    await BlockingWork.runJob(name: "martlet-heap", closing: wakeUps) {
      var policy = HeapShrinkPolicy(limitBytes: MemoryBudget.process.limitBytes, now: Self.now)
      var usage: HeapShrinkPolicy.Usage = measure()
      while wakeUps.sleep(nanoseconds: policy.pauseNanoseconds(after: usage)) {
        usage = measure()
        guard policy.isDue(usage, now: Self.now) else { continue }
        let start: UInt64 = Self.threadNanoseconds
        Heap.shrink()
        usage = measure()
        policy.noteShrunk(to: usage, nanoseconds: Self.threadNanoseconds - start, now: Self.now)
      }
    }
  }

  private func measure() -> HeapShrinkPolicy.Usage {
    HeapShrinkPolicy.Usage(totalBytes: Heap.anonymousBytes, dataBytes: quota.memory.bytesReserved)
  }

  private static var now: UInt64 { MonotonicTime.now.nanoseconds }

  private static var threadNanoseconds: UInt64 {
    // Without the members of `timespec`, whose module depends on the order of this target's imports.
    var time: (seconds: UInt64, nanoseconds: UInt64) = (0, 0)
    withUnsafeMutablePointer(to: &time) {
      _ = clock_gettime(CLOCK_THREAD_CPUTIME_ID, UnsafeMutablePointer(OpaquePointer($0)))
    }
    return time.seconds * 1_000_000_000 + time.nanoseconds
  }
}
