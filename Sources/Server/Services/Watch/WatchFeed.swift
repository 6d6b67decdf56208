import MartletBase
import MartletMVCC
import MartletWatch
import NIOCore
import Synchronization

/// Carries event blocks from the replica to the watches of one event loop. The bytes in flight are
/// bounded: beyond the bound blocks are left out, and the watches read the store instead.
final class WatchFeed: Sendable {
  let queue = EventQueue(seed: UInt64.random(in: 0 ... .max))
  private let eventLoop: any EventLoop
  private let isWanted = Atomic<Bool>(false)
  private let pendingBytes = Atomic<Int>(0)

  /// Bytes of events that may be on their way to one event loop.
  static let pendingBytesMax = 32 << 20

  init(eventLoop: any EventLoop, statistics: WatchStatistics) {
    self.eventLoop = eventLoop
    statistics.add(queue)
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
    guard pendingBytes.load(ordering: .relaxed) + bytes <= Self.pendingBytesMax else {
      return markGap(loop)
    }
    pendingBytes.add(bytes, ordering: .relaxed)
    if queue.append(block) { wake(loop) }
  }

  /// Tells the watches of `loop` that they have to read the store. In the replica's turns.
  func markGap(_ loop: RequestLoop) {
    guard isWanted.load(ordering: .sequentiallyConsistent) else { return }
    if queue.appendGap() { wake(loop) }
  }

  /// Called on the event loop for each block that it has taken from `queue`.
  func noteDelivered(_ block: EventBlock) {
    pendingBytes.subtract(block.block.count, ordering: .relaxed)
  }

  private func wake(_ loop: RequestLoop) {
    eventLoop.execute { loop.watches?.deliverQueued() }
  }
}
