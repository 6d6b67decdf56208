import MartletBase
package import MartletMVCC
import Synchronization

/// The event blocks on their way from the replica to one `WatchHub`, in order. Thread-safe.
///
/// A block without a watched key only advances the hub's revision, which is not worth waking the hub's thread. Such blocks
/// are deferred: they stay in the queue until the hub needs a later one, or until there are many.
package final class EventQueue: Sendable {
  package enum Item: Sendable {
    case block(EventBlock)
    /// Blocks were left out; see `WatchHub.markGap`.
    case gap
  }

  // Safe to share: the index owns the memory that it points to, and `state` guards it.
  private struct State: ~Copyable, @unchecked Sendable {
    var items: [Item] = []
    var eventCount = 0
    var byteCount = 0
    /// Whether the hub's thread has been asked to call `takeAll`.
    var isDue = false
    var needsAllBlocks = false
    /// A copy of the hub's spans, and the slot of each by its slot in the hub.
    var index: IntervalIndex
    var slots: [Int32: Int32] = [:]
    /// The hub's spans that did not fit into `index`. While there are any, every key counts as watched.
    var unlistedCount = 0

    mutating func take() -> [Item] {
      (eventCount, byteCount, isDue) = (0, 0, false)
      return exchange(&items, with: [])
    }

    func mayDefer(_ block: EventBlock) -> Bool {
      guard !needsAllBlocks, unlistedCount == 0, items.count <= EventQueue.deferredEventsMax,
        eventCount <= EventQueue.deferredEventsMax, byteCount <= EventQueue.deferredBytesMax
      else { return false }
      guard let base = block.block.bytes.baseAddress else { return true }
      defer { withExtendedLifetime(block) {} }
      var frame = EventFrame(base: base)
      var isWatched = false
      for _ in 0..<block.count where !isWatched {
        index.forEachSpan(holding: frame.key) { _ in isWatched = true }
        frame = frame.next
      }
      return !isWatched
    }
  }

  /// These bound the memory of deferred blocks, and the work of the thread that appends a block.
  package static let deferredEventsMax = 64
  package static let deferredBytesMax = 256 << 10
  package static let indexBytesMax = 256 << 10

  private let state: Mutex<State>

  /// `seed` should be random; see `IntervalIndex`.
  package init(seed: UInt64) {
    state = Mutex(State(index: IntervalIndex(seed: seed)))
  }

  /// The number of events that wait for the hub's thread. Deferred events do not count.
  package var dueEventCount: Int { state.withLock { $0.isDue ? $0.eventCount : 0 } }

  // MARK: The replica's side

  /// Returns whether the caller must have the hub's thread call `takeAll`.
  package func append(_ block: EventBlock) -> Bool {
    state.withLock { state in
      state.items.append(.block(block))
      state.eventCount += block.count
      state.byteCount += block.block.count
      guard !state.isDue, !state.mayDefer(block) else { return false }
      state.isDue = true
      return true
    }
  }

  /// Returns whether the caller must have the hub's thread call `takeAll`.
  package func appendGap() -> Bool {
    state.withLock { state in
      if case .gap? = state.items.last { return false }
      state.items.append(.gap)
      return !exchange(&state.isDue, with: true)
    }
  }

  // MARK: The hub's side

  package func takeAll() -> [Item] { state.withLock { $0.take() } }

  /// Takes the items, unless a call of `takeAll` is due anyway. The hub must get them before it reports its revision, and
  /// after a request, which may need a block that was deferred while the request was being handled.
  package func takeDeferred() -> [Item] {
    state.withLock { $0.isDue || $0.items.isEmpty ? [] : $0.take() }
  }

  /// While this is set, no further block is deferred.
  func setNeedsAllBlocks(_ needsAllBlocks: Bool) {
    state.withLock { $0.needsAllBlocks = needsAllBlocks }
  }

  /// Called when the hub has added a span at `slot` of its index.
  func addSpan(_ span: WatchedRange, at slot: Int32) {
    state.withLock { state in
      guard state.index.byteCount + span.byteCount <= Self.indexBytesMax else {
        state.unlistedCount += 1
        return
      }
      let copy = state.index.insert(key: span.keyBytes, end: span.endBytes)
      state.slots[slot] = copy
    }
  }

  func removeSpan(at slot: Int32) {
    state.withLock { state in
      if let copy = state.slots.removeValue(forKey: slot) {
        state.index.remove(copy)
      } else {
        state.unlistedCount -= 1
      }
    }
  }
}
