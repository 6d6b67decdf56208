import MartletBase

extension Watch {
  /// The events that have arrived, and are not handled yet.
  private struct Backlog {
    var events: [WatchEvent] = []
    var bytes: Int = 0
    /// Set when the watch has ended.
    var end: Result<Void, ClientError>?
  }

  /// The approximate memory of an event besides its key and value.
  private static let eventOverheadBytes: Int = 256

  /// Calls `body` with all events that have arrived since its previous call, in whole revisions. The watch is read while
  /// `body` runs, until about `bytesMax` are waiting. If the watch fails, `body` still gets the earlier events.
  package func forEachBacklog(
    bytesMax: Int,
    _ body: ([WatchEvent]) async throws -> Void
  ) async throws {
    let backlog = Observed(Backlog())
    try await concurrently(
      { await read(into: backlog, bytesMax: bytesMax) },
      and: {
        while let events = try await Self.takeEvents(from: backlog) { try await body(events) }
      }
    )
  }

  private func read(into backlog: Observed<Backlog>, bytesMax: Int) async {
    do throws(ClientError) {
      for try await batch in batches {
        backlog.update { backlog in
          backlog.events += batch.events
          for event in batch.events {
            backlog.bytes += event.key.count + event.keyValue.value.count + Self.eventOverheadBytes
          }
        }
        try await backlog.wait { $0.bytes < bytesMax ? .success(()) : nil }
      }
      backlog.update { $0.end = .success(()) }
    } catch {
      backlog.update { $0.end = .failure(error) }
    }
  }

  /// Waits for events. Returns nil when the watch has ended without an error.
  private static func takeEvents(
    from backlog: Observed<Backlog>
  ) async throws(ClientError) -> [WatchEvent]? {
    try await backlog.wait { $0.events.isEmpty ? $0.end : .success(()) }
    var events: [WatchEvent] = []
    backlog.update { backlog in
      swap(&events, &backlog.events)
      backlog.bytes = 0
    }
    return events.isEmpty ? nil : events
  }
}
