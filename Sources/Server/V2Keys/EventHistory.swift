/// The last events, for those who ask from which index on they want them. What is older is in the store.
struct EventHistory: Sendable {
  /// Every event from this index on is here, up to `lastIndex`.
  private(set) var firstIndex: Int64
  private(set) var lastIndex: Int64
  private var events: [NodeEvent] = []
  private var byteCount = 0

  private static let eventsMax = 1000
  private static let bytesMax = 16 << 20

  init(after index: Int64) {
    firstIndex = index + 1
    lastIndex = index
  }

  mutating func append(_ event: NodeEvent) {
    var event = event
    // Who watched those nodes was told; a large directory has many.
    event.removed = []
    events.append(event)
    byteCount += event.json.count
    lastIndex = event.event.index
    guard events.count > 2 * Self.eventsMax || byteCount > 2 * Self.bytesMax else { return }
    var count = 0
    while events.count - count > Self.eventsMax || byteCount > Self.bytesMax {
      byteCount -= events[count].json.count
      count += 1
    }
    firstIndex = events[count - 1].event.index + 1
    events.removeFirst(count)
  }

  /// Notes that everything which has happened up to an index is here.
  mutating func reach(_ index: Int64) {
    lastIndex = max(lastIndex, index)
  }

  /// The events from an index on, in order.
  func events(from index: Int64) -> ArraySlice<NodeEvent> {
    events[(events.firstIndex { $0.event.index >= index } ?? events.endIndex)...]
  }
}
