import Glibc
import Logging
import MartletBase
import MartletMembership
import MartletPeer
package import MartletReplica
package import MartletStorage
package import MartletThreads

/// Follows the member's memory limit, and returns malloc's free memory to the system as `HeapShrinkPolicy` says.
///
/// The share of the data and the `MemoryGuard` follow a new limit at once. Buffers are sized at the start, so the member restarts
/// within its process if the limit has become too low for them (`BufferRestartPolicy`).
package struct MemoryMonitor: Sendable {
  /// Gets a reason when the member must restart.
  package let restart = FailureLatch()

  private let member: LocalMember
  private let quota: StoreQuota
  private let gauge: MemoryGauge
  /// The plan that has sized the buffers.
  private let firstPlan: MemoryPlan

  private static let pollNanoseconds: UInt64 = 1_000_000_000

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
      var restarts = BufferRestartPolicy(firstPlan: firstPlan)
      while true {
        let pauseMax: UInt64 = restarts.isPending ? Self.pollNanoseconds : .max
        let pause: UInt64 = min(policy.pauseNanoseconds(after: usage), pauseMax)
        guard wakeUps.sleep(nanoseconds: pause) else { return }
        if Self.now >= nextPoll {
          nextPoll = Self.now + Self.pollNanoseconds
          if let plan = gauge.poll() {
            follow(plan)
            policy.limitBytes = plan.processLimitBytes ?? .max
            restarts.follow(plan, now: Self.now)
          }
        }
        usage = measure()
        if restarts.isPending, restarts.isDue(usedBytes: usage.totalBytes, turn, now: Self.now) {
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

  private var turn: BufferRestartPolicy.Turn {
    let voters: [MemberID] = member.status.memberList.voters.map(\.id)
    // The restart of a learner cannot cost the quorum.
    let awaited: [MemberID] =
      voters.contains(member.memberID) ? voters.filter { $0 != member.memberID } : []
    let times: [UInt64] = awaited.compactMap { member.peers.connectedSince($0) }
    return BufferRestartPolicy.Turn(
      rank: voters.count { $0 < member.memberID },
      connectedSince: times.count == awaited.count ? times.max() ?? 0 : nil
    )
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
