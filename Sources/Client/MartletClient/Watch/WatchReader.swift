import DequeModule
import Synchronization

/// The reading side of a watch. It holds the rest of a batch, so that a new loop continues where the last one stopped.
final class WatchReader: Sendable {
  private struct Rest {
    var events: Deque<WatchEvent> = []
    /// The batch that they came in, without its events.
    var batch: WatchBatch?
  }

  let session: WatchSession
  private let rest = Mutex(Rest())

  init(_ session: WatchSession) {
    self.session = session
  }

  nonisolated(nonsending) func nextEvent() async throws(ClientError) -> WatchEvent {
    while true {
      if let event = rest.withLock({ Self.takeFirst(&$0) }) { return event }
      var batch = try await session.next()
      if batch.events.count == 1 { return batch.events[0] }
      let events = exchange(&batch.events, with: [])
      rest.withLock { [batch] in
        $0.events += events
        $0.batch = batch
      }
    }
  }

  func nextBatch() async throws(ClientError) -> WatchBatch {
    let unread = rest.withLock { exchange(&$0, with: Rest()) }
    guard var batch = unread.batch, !unread.events.isEmpty else { return try await session.next() }
    batch.events = Array(unread.events)
    return batch
  }

  private static func takeFirst(_ rest: inout Rest) -> WatchEvent? {
    guard let event = rest.events.popFirst() else { return nil }
    // An idle watch holds no storage.
    if rest.events.isEmpty { rest = Rest() }
    return event
  }
}
