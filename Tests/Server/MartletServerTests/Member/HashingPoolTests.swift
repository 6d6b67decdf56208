import Glibc
import MartletServer
import MartletTestSupport
import Synchronization
import Testing

@Suite(.realTime, .tags(.timers))
struct HashingPoolTests {
  /// Jobs that record the nice values of their threads, and then block until they are released.
  private final class Jobs: Sendable {
    let niceValues = Mutex<[Int32]>([])
    let isReleased = Atomic<Bool>(false)

    func run() {
      niceValues.withLock { $0.append(nice(0)) }
      while !isReleased.load(ordering: .acquiring) { usleep(1000) }
    }

    func waitForStarts(_ count: Int) async throws -> [Int32] {
      try await eventually(within: 60, "\(count) started jobs") {
        niceValues.withLock { $0.count >= count ? $0 : nil }
      }
    }
  }

  @Test("one job runs at the normal priority, and a burst also uses the low-priority threads")
  func burst() async throws {
    let pool = try HashingPool(normalThreads: 1, lowPriorityThreads: 2, jobsMax: 4)
    let jobs = Jobs()
    defer {
      jobs.isReleased.store(true, ordering: .releasing)
      pool.stop()
    }
    func submit() -> Bool { pool.submit { jobs.run() } }
    let normal = nice(0)
    let low = min(normal + HashingPool.niceIncrement, 19)
    #expect(submit())
    #expect(try await jobs.waitForStarts(1) == [normal])
    #expect((0..<4).map { _ in submit() } == [true, true, true, false])
    #expect(try await jobs.waitForStarts(3) == [normal, low, low])
    jobs.isReleased.store(true, ordering: .releasing)
    #expect(try await jobs.waitForStarts(4).count == 4)
  }

  @Test func aStoppedPoolRejectsJobs() throws {
    let pool = try HashingPool(normalThreads: 1, lowPriorityThreads: 1, jobsMax: 4)
    pool.stop()
    let isAccepted = pool.submit {}
    #expect(!isAccepted)
  }
}
