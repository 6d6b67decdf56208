package import MartletBase
import Synchronization

// The events for watchers: those of each batch when it ends.
extension Store {
  /// Events are handed over early when they reach this size.
  private static let eventBlockBytes = 256 << 10
  /// The size of a delete event with a short key, including its frame.
  private static let deleteEventBytes = 64

  /// Makes batches record their events, until a matching call of `endWatching`. Returns the
  /// revision after which every event is in a block, or in a gap before one. Any thread but the
  /// apply thread.
  package func beginWatching() -> Revision {
    lock.lockForReading()
    defer { lock.unlock() }
    watcherCount.add(1, ordering: .relaxed)
    return Revision(current)
  }

  package func endWatching() {
    watcherCount.subtract(1, ordering: .relaxed)
  }

  /// Within `beginBatch`: the lock is held, so that `beginWatching` sees the batch's end or the
  /// batch sees the watcher.
  func beginEvents() {
    let isWatched = watcherCount.load(ordering: .relaxed) > 0
    if isWatched != recordsEvents {
      // Events recorded before a pause in watching are obsolete: all current watchers began after
      // it.
      events.removeAll()
      eventsAfter = current
      recordsEvents = isWatched
    }
  }

  /// Stops noting events for the rest of the batch if there would be too many with `count` more deletes.
  func limitEvents(adding count: Int) {
    guard recordsEvents, events.byteCount + count * Self.deleteEventBytes > events.bytesMax
    else { return }
    recordsEvents = false
    events = EventWriter(bytesMax: events.bytesMax)
  }

  /// Within `endBatch`. A batch has watchers but no events if the first one began during a pause, or after `limitEvents`. The
  /// next block then begins after the batch, which makes the watchers read the gap from the store.
  func endEvents() {
    limitEvents(adding: 0)
    guard !recordsEvents else { return }
    beginEvents()
    hasEventGap = recordsEvents
  }

  /// Whether events are noted that are worth handing over before the turn's end. Apply thread.
  package var hasManyEvents: Bool { events.byteCount >= Self.eventBlockBytes }

  /// The events of all batches since the last call; nil when there are none. Apply thread, between
  /// batches.
  package func takeEvents() -> EventBlock? {
    guard recordsEvents, current > eventsAfter || hasEventGap else { return nil }
    hasEventGap = false
    let block = events.take(after: eventsAfter, through: current)
    eventsAfter = current
    return block
  }
}
