import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer

extension EventHub {
  /// Begins to watch for a request. Throws when the events that it asks for are compacted.
  func watch(
    _ request: KeysRequest,
    index: Int64,
    permit: WatchPermit?
  ) async throws(KeysError) -> WatcherRegistration {
    let first = request.waitIndex == 0 ? index + 1 : Int64(clamping: request.waitIndex)
    let watcher = KeysWatcher(
      path: request.path,
      isRecursive: request.isRecursive,
      streams: request.streams,
      permit: permit,
      memory: calls.host.memory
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

  /// Sends a watcher the stored events from an index on. Returns the first index that was not read,
  /// or nil when the watcher needs no more events.
  private func readHistory(
    for watcher: KeysWatcher,
    from first: Int64,
    index: Int64
  ) async throws(KeysError) -> Int64? {
    var next = first
    var isCompacted = false
    await calls.historyReads.enter()
    defer { calls.historyReads.leave() }
    do throws(RPCError) {
      let call = try await calls.watch(from: first)
      // The progress response arrives after all existing events.
      call.post(Etcdserverpb.WatchRequest(requestUnion: .progressRequest(.init())))
      var responses = call.responses.makeAsyncIterator()
      var assembler = RevisionAssembler(
        calls.layout,
        bytesMax: calls.host.memory.v2RevisionBytesMax
      )
      reading: while let response = try await responses.next(isolation: nil) {
        isCompacted = response.compactRevision > 0
        if response.canceled { break }
        if response.created { continue }
        if response.events.isEmpty { return max(first, (response.header?.revision ?? 0) + 1) }
        for revision in assembler.take(response) {
          guard let events = revision.events else { break reading }
          for event in events where event.concerns(watcher.path, isRecursive: watcher.isRecursive) {
            guard event.isComplete else { break reading }
            if !watcher.take(event.json) { return nil }
            next = event.event.index + 1
          }
        }
      }
    } catch {
      throw KeysError(error)
    }
    // Writes of v3 clients raise the index too, so a watcher that is up to date may ask for a compacted one. An old
    // `modifiedIndex` would not prove that: a restore may have discarded a later change that the watcher has seen.
    if isCompacted, let resumed = calls.host.resumptionIndex(from: next) { return resumed }
    throw KeysError(
      .eventCleared,
      "the requested history has been cleared [\(index)/\(first)]",
      index: index
    )
  }
}

/// Removes a watcher from the hub when the response that waits for its events is released.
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

  /// A response body that streams all events.
  func body(reportingTo watch: InterceptedWatch?) -> HTTPResponse.Body {
    .stream { writer in
      while let event = await self.watcher.next() {
        watch?.noteEvent(bytes: event.count)
        try await writer.write(event)
      }
    }
  }
}
