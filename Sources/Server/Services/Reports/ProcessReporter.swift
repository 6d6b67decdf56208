import MartletBase
import MartletLease
import MartletMember
package import MartletProto
import MartletReplica
import MartletStorage
import MartletTelemetry
import MartletThreads
import Synchronization

/// The memory and the crashes of a member's process, for its report and its metrics. Thread-safe.
package final class ProcessReporter: Sendable {
  package let crashes: CrashRecord
  private let shared: MemberContext
  private let loops: LoopTable
  private let work = BlockingWork()
  private let latest = Mutex(Martletpb.MemoryReport())

  /// A busy replica or event loop must not delay a report or a scrape.
  private static let timeout: Duration = .milliseconds(250)

  package init(_ shared: MemberContext, _ loops: LoopTable) {
    crashes = CrashRecord(in: shared.settings.dataDirectory, shared.local.tasks)
    self.shared = shared
    self.loops = loops
  }

  private func measureHolders() async {
    guard var report = await shared.local.replica.call(.memory()) else { return }
    let connections = await loops.connectionMemory()
    report.clientBytes = Int64(connections.bytes)
    report.closedConnections = UInt64(connections.closedCount)
    report.leaseBytes = Int64(shared.leases.memoryBytes)
    report.cacheBytes = Int64(shared.files.base.cachedBytes)
    latest.withLock { $0 = report }
  }

  /// After a timeout, the holders have their last known sizes.
  package func memory() async -> Martletpb.MemoryReport {
    try? await work.ask("the replica", within: Self.timeout) { await self.measureHolders() }
    var report: Martletpb.MemoryReport = latest.withLock { $0 }
    report.limitBytes = Int64(shared.memory.plan.limitBytes ?? 0)
    report.anonymousBytes = Int64(Heap.anonymousBytes)
    report.mappedBytes = max(
      0,
      Int64(ProcessMetrics.memoryBytes()?.resident ?? 0) - report.anonymousBytes
    )
    return report
  }
}
