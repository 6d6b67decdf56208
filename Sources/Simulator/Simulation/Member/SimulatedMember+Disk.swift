import MartletBase
import MartletInjection
import MartletLog
import MartletMVCC
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

// The log writer and the flush worker of a simulated member.
extension SimulatedMember {
  /// How long the log writer waits after an error before it tries the disk again, in nanoseconds.
  private static let retryNanoseconds: UInt64 = 250_000_000

  /// Appends everything that waits, and syncs a little later. What arrives in between waits for the next
  /// write.
  func write() {
    guard !isWriting, !isStalled, queue.hasWork else { return }
    do throws(LogError) {
      try queue.append()
    } catch {
      return stall(error)
    }
    isWriting = true
    later(syncNanoseconds) { try $0.sync() }
  }

  private var syncNanoseconds: UInt64 {
    UInt64(50 + simulation.random.below(node.syncMicrosecondsMax)) * 1000
  }

  private func sync() throws {
    if node.isDiskHung { return later(Self.retryNanoseconds) { try $0.sync() } }
    isWriting = false
    guard !isStalled else { return }
    simulation.check(queue.findFault(), at: node)
    let bytes: Int = queue.appendedBytes
    let durable: UInt64?
    do throws(LogError) {
      durable = try queue.sync()
    } catch {
      // Otherwise the next attempt would make the write durable.
      if simulation.scenario == .failedSyncCounts { simulation.crashLater(node) }
      return stall(error)
    }
    simulation.note("synced", node, UInt64(bytes), queue.log.lastIndex.rawValue)
    if let durable { machine.persisted(through: durable) }
    prepareIfNeeded()
    write()
  }

  private func prepareIfNeeded() {
    if queue.log.needsPreparation { later(100_000) { try? $0.queue.log.preparer.prepare() } }
  }

  private func stall(_ error: LogError) {
    simulation.note("stalled", node)
    simulation.count(.stalledLogs)
    isStalled = true
    machine.logFailed(isDiskFull: error.isDiskFull)
    later(Self.retryNanoseconds) { $0.reopen() }
  }

  private func reopen() {
    do throws(LogError) {
      let durable = try queue.reopen()
      isStalled = false
      machine.logRecovered()
      simulation.administration?.status.sample()
      simulation.note("reopened", node, durable ?? 0)
      if let durable { machine.persisted(through: durable) }
      write()
    } catch {
      later(Self.retryNanoseconds) { $0.reopen() }
    }
  }

  // MARK: The flush worker

  /// Adds work, and schedules the next step in place of the one that was scheduled before.
  func workOnStore(_ add: (inout StoreQueue) -> Void = { _ in }) {
    add(&storeQueue)
    guard let next = storeQueue.next else { return }
    storeSteps += 1
    let step = storeSteps
    let delay = UInt64(200 + simulation.random.below(10_000)) * 1000
    later(next.pauseNanoseconds + delay) { member in
      guard member.storeSteps == step else { return }
      member.storeQueue.compactionStepKeys = 1 + member.simulation.random.below(20)
      let isCompacting: Bool = member.storeQueue.next?.step == .compact
      if let report = member.storeQueue.step() {
        if case .flushFailed = report { member.simulation.count(.failedFlushes) }
        member.driver.receive(report)
      }
      member.simulation.check(member.storeQueue.findFault(), at: member.node)
      if isCompacting { member.simulation.check(member.store.findFault(), at: member.node) }
      member.workOnStore()
      member.crashBetweenPiecesSometimes()
    }
  }

  private func crashBetweenPiecesSometimes() {
    guard simulation.isFaulty, storage.unfinishedFlush() != nil else { return }
    if simulation.random.oneIn(100) { simulation.crashLater(node) }
  }

  /// Whether nothing waits for a disk, a compaction or a snapshot.
  var isIdle: Bool {
    queue.isEmpty && !machine.hasWritesUnderWay && !isStalled && storeQueue.isEmpty
      && !isReceivingSnapshot
  }
}
