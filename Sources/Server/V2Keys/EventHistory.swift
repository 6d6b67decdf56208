import MartletBase

/// The most recent events, for watchers that start at an earlier index. Older events are in the
/// store.
struct EventHistory: Sendable {
  /// Every event from this index on is here, up to `lastIndex`.
  private(set) var firstIndex: Int64
  private(set) var lastIndex: Int64
  private var events: [NodeEvent] = []
  private var byteCount = 0

  private static let eventsMax = 1000
  private let bytesMax: Int

  init(after index: Int64, memory: MemoryPlan = .unlimited) {
    firstIndex = index + 1
    lastIndex = index
    bytesMax = memory.v2HistoryBytesMax
  }

  /// Discards all events.
  mutating func restart(after index: Int64) {
    firstIndex = index + 1
    lastIndex = index
    events = []
    byteCount = 0
  }

  mutating func append(_ event: NodeEvent) {
    var event = event
    // The watchers of the removed nodes were already notified, and a large directory has many such
    // nodes.
    event.removed = []
    events.append(event)
    byteCount += event.json.count
    lastIndex = event.event.index
    guard events.count > 2 * Self.eventsMax || byteCount > 2 * bytesMax else { return }
    var count = 0
    while events.count - count > Self.eventsMax || byteCount > bytesMax {
      byteCount -= events[count].json.count
      count += 1
    }
    firstIndex = events[count - 1].event.index + 1
    events.removeFirst(count)
  }

  /// Records that the history is complete up to an index.
  mutating func reach(_ index: Int64) {
    lastIndex = max(lastIndex, index)
  }

  /// The events from an index on, in order.
  func events(from index: Int64) -> ArraySlice<NodeEvent> {
    events[(events.firstIndex { $0.event.index >= index } ?? events.endIndex)...]
  }
}
