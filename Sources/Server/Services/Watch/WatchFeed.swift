import MartletBase
import MartletMVCC
import NIOCore
import Synchronization

/// Carries event blocks from the replica to the watches of one event loop. The bytes in flight are
/// bounded: beyond the bound, blocks are dropped, and the watches read the store instead.
final class WatchFeed: Sendable {
  private let eventLoop: any EventLoop
  private let statistics: WatchStatistics
  private let isWanted = Atomic<Bool>(false)
  private let pendingBytes = Atomic<Int>(0)
  /// Whether a notice of dropped blocks is in flight.
  private let isNoticeUnderWay = Atomic<Bool>(false)

  /// Bytes of events that may be on their way to one event loop.
  private let pendingBytesMax: Int

  init(eventLoop: any EventLoop, statistics: WatchStatistics, memory: MemoryPlan) {
    pendingBytesMax = memory.pendingEventBytesMax
    self.eventLoop = eventLoop
    self.statistics = statistics
  }

  /// Sets whether blocks are to be delivered. Call it, on the event loop, before `Store.beginWatching`, whose
  /// lock makes it take effect before the next batch.
  func want(_ wanted: Bool) {
    isWanted.store(wanted, ordering: .sequentiallyConsistent)
  }

  /// Sends a block to the watches of `loop`, to which this feed belongs. In the replica's turns.
  func post(_ block: EventBlock, to loop: RequestLoop) {
    guard isWanted.load(ordering: .sequentiallyConsistent) else { return }
    let bytes = block.block.count
    guard pendingBytes.load(ordering: .relaxed) + bytes <= pendingBytesMax else {
      return postNotice(loop)
    }
    pendingBytes.add(bytes, ordering: .relaxed)
    statistics.addPendingEvents(block.count)
    eventLoop.execute {
      self.pendingBytes.subtract(bytes, ordering: .relaxed)
      self.statistics.addPendingEvents(-block.count)
      loop.watches?.deliver(block)
    }
  }

  /// Tells the watches of `loop` that they have to read the store. In the replica's turns.
  func markGap(_ loop: RequestLoop) {
    guard isWanted.load(ordering: .sequentiallyConsistent) else { return }
    postNotice(loop)
  }

  private func postNotice(_ loop: RequestLoop) {
    guard !isNoticeUnderWay.exchange(true, ordering: .sequentiallyConsistent) else { return }
    eventLoop.execute {
      // The flag is cleared before the watches read the store, so that blocks that are left out after this
      // cause another notice.
      self.isNoticeUnderWay.store(false, ordering: .sequentiallyConsistent)
      loop.watches?.markGap()
    }
  }
}
