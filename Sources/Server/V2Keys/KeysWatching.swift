import MartletProto
import MartletRPC

extension EventHub {
  /// Begins to watch for a request. Throws when the events that it asks for are compacted.
  func watch(_ request: KeysRequest, index: Int64) async throws(KeysError) -> WatcherRegistration {
    let first = request.waitIndex == 0 ? index + 1 : Int64(clamping: request.waitIndex)
    let watcher = KeysWatcher(
      path: request.path,
      isRecursive: request.isRecursive,
      streams: request.streams
    )
    let registration = WatcherRegistration(watcher, in: self)
    var next = first
    while !enter(watcher, from: next, storeIndex: index) {
      guard let reached = try await readHistory(for: watcher, from: next, index: index) else {
        break
      }
      next = reached
    }
    return registration
  }

  /// Gives a watcher the events that the store has from an index on. Returns the first index that was not looked at, or
  /// nil when the watcher wants no more.
  private func readHistory(
    for watcher: KeysWatcher,
    from first: Int64,
    index: Int64
  ) async throws(KeysError) -> Int64? {
    do throws(RPCError) {
      let call = try await calls.watch(from: first)
      // Answered when all that has happened so far was sent.
      call.post(Etcdserverpb.WatchRequest(requestUnion: .progressRequest(.init())))
      var responses = call.responses.makeAsyncIterator()
      reading: while let response = try await responses.next(isolation: nil), !response.canceled {
        if response.created { continue }
        if response.events.isEmpty { return max(first, (response.header?.revision ?? 0) + 1) }
        for event in calls.layout.events(in: response.events)
        where event.concerns(watcher.path, isRecursive: watcher.isRecursive) {
          guard event.isComplete else { break reading }
          if !watcher.take(event.json) { return nil }
        }
      }
    } catch {
      throw KeysError(error)
    }
    throw KeysError(
      .eventCleared,
      "the requested history has been cleared [\(index)/\(first)]",
      index: index
    )
  }
}

/// Takes a watcher out of the hub when the answer that waits for its events is let go.
final class WatcherRegistration: Sendable {
  let watcher: KeysWatcher
  private let hub: EventHub

  init(_ watcher: KeysWatcher, in hub: EventHub) {
    self.watcher = watcher
    self.hub = hub
  }

  deinit {
    hub.leave(watcher)
  }

  /// All events, as they come.
  func body(reportingTo watch: InterceptedWatch?) -> HTTPResponse.Body {
    .stream { writer in
      while let event = await self.watcher.next() {
        watch?.noteEvent(bytes: event.count)
        try await writer.write(event)
      }
    }
  }
}
