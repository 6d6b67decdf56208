import Glibc
import Logging
import MartletBase
import MartletMembership
package import MartletReplica
package import MartletStorage
package import MartletThreads

/// Follows the member's memory limit, and returns malloc's free memory to the system as `HeapShrinkPolicy` says.
///
/// The share of the data and the `MemoryGuard` follow a new limit at once. Buffers are sized at the start, so the member restarts
/// within its process if the limit has become too low for them.
package struct MemoryMonitor: Sendable {
  /// Gets a reason when the member must restart.
  package let restart = FailureLatch()

  private let member: LocalMember
  private let quota: StoreQuota
  private let gauge: MemoryGauge
  /// The plan that has sized the buffers.
  private let firstPlan: MemoryPlan

  private static let pollNanoseconds: UInt64 = 1_000_000_000
  /// The members' limits often change together. They restart this far apart, so that a quorum stays.
  private static let restartGapNanoseconds: UInt64 = 10_000_000_000

  package init(_ member: LocalMember, quota: StoreQuota, gauge: MemoryGauge) {
    self.member = member
    self.quota = quota
    self.gauge = gauge
    firstPlan = gauge.plan
  }

  /// Runs until the task is cancelled.
  package func run() async {
    let wakeUps = Mailbox<Void>()
    await BlockingWork.runJob(name: "martlet-heap", closing: wakeUps) {
      var policy = HeapShrinkPolicy(limitBytes: firstPlan.processLimitBytes, now: Self.now)
      var usage: HeapShrinkPolicy.Usage = measure()
      var nextPoll: UInt64 = Self.now + Self.pollNanoseconds
      var restartTime: UInt64?
      while wakeUps.sleep(nanoseconds: policy.pauseNanoseconds(after: usage)) {
        if Self.now >= nextPoll {
          nextPoll = Self.now + Self.pollNanoseconds
          if let plan = gauge.poll() {
            follow(plan)
            policy.limitBytes = plan.processLimitBytes ?? .max
            restartTime = firstPlan.hasBuffers(thatFit: plan) ? nil : restartTime ?? turnToRestart
          }
        }
        usage = measure()
        // A member that may be killed soon does not wait for its turn.
        if let restartTime, Self.now >= restartTime || usage.totalBytes > policy.limitBytes / 2 {
          restart.fail("restarting with smaller buffers, because the memory limit has fallen")
        }
        guard policy.isDue(usage, now: Self.now) else { continue }
        let start: UInt64 = Self.threadNanoseconds
        Heap.shrink()
        usage = measure()
        policy.noteShrunk(to: usage, nanoseconds: Self.threadNanoseconds - start, now: Self.now)
      }
    }
  }

  private func follow(_ plan: MemoryPlan) {
    member.replica.call(.noteOwnMemory(plan.data)) { _ in }
    member.logger.notice(
      "the memory limit has changed",
      metadata: ["memory-limit-bytes": "\(plan.limitBytes ?? 0)"]
    )
  }

  private var turnToRestart: UInt64 {
    let earlierCount: Int = member.status.memberList.voters.count { $0.id < member.memberID }
    return Self.now + UInt64(earlierCount) * Self.restartGapNanoseconds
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
