import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer

/// Handling of the server's responses.
extension WatchGroup {
  func received(_ response: Etcdserverpb.WatchResponse, byteCount: Int) {
    if var new = response.header {
      // The events of a watch that catches up have an older revision than the server.
      if !response.events.isEmpty { new.revision = max(new.revision, header?.revision ?? 0) }
      header = new
    }
    if response.created { return created(response) }
    if response.watchID == -1, !response.canceled { return answerProgress() }
    guard let watch = watches[response.watchID] else { return }
    if response.canceled { return canceled(watch, response) }
    if response.events.isEmpty { return progressed(watch, response) }
    let isWhole: Bool = !response.fragment && watch.gathered.events.isEmpty
    if isWhole || watch.form.takesFragments { return deliver(watch, response) }
    gather(watch, response, byteCount: byteCount)
  }

  /// Joins the fragments of a response, or cancels the watch if they do not fit into the memory.
  private func gather(_ watch: UpstreamWatch, _ part: Etcdserverpb.WatchResponse, byteCount: Int) {
    watch.gathered.events += part.events
    watch.gathered.bytes += byteCount
    guard
      upstream.memory.canJoin(eventCount: watch.gathered.events.count, bytes: watch.gathered.bytes)
    else {
      watch.gathered = ([], 0)
      drop(watch, tellsServer: true)
      let cancellation = Etcdserverpb.WatchResponse(
        header: header,
        watchID: watch.id,
        canceled: true,
        cancelReason:
          "the proxy has too little memory for a revision of this size; watch with `fragment`"
      )
      return canceled(watch, cancellation)
    }
    guard !part.fragment else { return }
    let events: [Mvccpb.Event] = exchange(&watch.gathered, with: ([], 0)).events
    deliver(watch, Etcdserverpb.WatchResponse(header: part.header, events: events))
  }

  /// The server has created a watch. It confirms watches in the order of the requests.
  private func created(_ response: Etcdserverpb.WatchResponse) {
    guard let id = creating.popFirst(), let watch = watches[id] else { return }
    if response.canceled { return canceled(watch, response) }
    watch.isCreated = true
    let revision = response.header?.revision ?? 0
    let start: Int64 = watch.next.revision
    if start == 0 { watch.next.revision = revision + 1 }
    for watcher in watch.watchers {
      if watcher.next.revision == 0 { watcher.next = watch.next }
      announce(watcher, revision: revision)
    }
    // A watch that begins in the future would withhold progress from all clients. It is replaced by one without a start
    // revision, and that again if the store has advanced in between.
    let needed: Int64 = watch.watchers.map(\.next.revision).min() ?? .max
    if !watch.watchers.isEmpty, start > revision || (start == 0 && needed <= revision) {
      let watchers: [ClientWatch] = watch.takeWatchers()
      drop(watch, tellsServer: true)
      return begin(watchers, watch.form, start == 0 ? needed : 0)
    }
    for watcher in watch.watchers { watcher.stream.repeatProgressRequest() }
    settle(watch, serverRevision: revision)
    endBeginning(watch)
  }

  /// Makes this watch the current one of its form. When there is one already and this watch has caught
  /// up with it, moves its clients' watches there and ends it.
  private func settle(_ watch: UpstreamWatch, serverRevision: Int64) {
    guard watches[watch.id] === watch else { return }
    guard let current = current[watch.form] else {
      // A watch that is still catching up does not become the current one, because watches that join it
      // would have to wait.
      if watch.next.revision > serverRevision { self.current[watch.form] = watch }
      return
    }
    guard current !== watch, current.isCreated, watch.next >= current.next else {
      return
    }
    for watcher in watch.takeWatchers() { current.add(watcher) }
    drop(watch, tellsServer: true)
  }

  private func canceled(_ watch: UpstreamWatch, _ response: Etcdserverpb.WatchResponse) {
    drop(watch, tellsServer: false)
    let watchers = watch.takeWatchers().map { ($0, $0.stream) }
    for (watcher, _) in watchers { watcher.source = nil }
    for (watcher, client) in watchers {
      // The server has rejected the resumed watch, usually because the token is stale. Only the client can log in
      // again, and it does so, and resumes its watches, when its stream is lost.
      if response.created, watcher.isAnnounced {
        end(client, .unavailable("the proxy could not resume a watch; create it again"))
        continue
      }
      var answer = response
      answer.watchID = response.watchID == -1 ? -1 : watcher.id
      client.send(answer)
      client.remove(watcher)
      client.repeatProgressRequest()
    }
  }

  /// There were no events up to the revision in the header.
  private func progressed(_ watch: UpstreamWatch, _ response: Etcdserverpb.WatchResponse) {
    let revision = response.header?.revision ?? 0
    let next = EventPosition(revision: revision + 1)
    watch.next = max(watch.next, next)
    for watcher in watch.watchers where watcher.next <= next {
      watcher.next = next
      guard watcher.wantsProgress else { continue }
      watcher.stream.send(
        Etcdserverpb.WatchResponse(header: response.header, watchID: watcher.id)
      )
    }
    settle(watch, serverRevision: revision)
  }

  private func deliver(_ watch: UpstreamWatch, _ response: Etcdserverpb.WatchResponse) {
    var events = response.events
    if !namespace.isEmpty {
      for index in events.indices { namespace.removePrefix(&events[index]) }
    }
    let positions = Self.positions(of: events, from: watch.next)
    guard let first = positions.first, var next = positions.last else { return }
    // Some clients resume after the header's revision. That of etcd may lie beyond later events.
    var eventsHeader = response.header
    eventsHeader?.revision = next.revision
    // After any fragment but the last, more events of its last revision may follow.
    if response.fragment {
      next.number += 1
    } else {
      next = EventPosition(revision: next.revision + 1)
    }
    let all = SharedBytes(encoding: Etcdserverpb.WatchResponse(events: events))
    if watch.watchers.count > 1 {
      counters.eventsCoalesced += UInt64(events.count * (watch.watchers.count - 1))
    }
    for watcher in watch.watchers {
      // A client may leave while the events are sent to those before it.
      guard watcher.source === watch else { continue }
      var body = all
      if watcher.next > first {
        guard let seen = positions.firstIndex(where: { $0 >= watcher.next }) else { continue }
        body = Self.dropEvents(seen, of: all)
      }
      let call = watcher.stream.call
      // A watch is suspended only before an event. The server reports no progress while a watch begins in the future.
      if watcher.hasFilledStream, !call.isWritable {
        watcher.next = max(watcher.next, first)
        watcher.stream.holdBack(watcher)
        continue
      }
      watcher.next = max(watcher.next, next)
      let head = Etcdserverpb.WatchResponse(
        header: eventsHeader,
        watchID: watcher.id,
        fragment: response.fragment
      )
      head.encoded().withUnsafeBytes { call.send(head: $0, body: body) }
      watcher.hasFilledStream = !call.isWritable
    }
    watch.next = max(watch.next, next)
    settle(watch, serverRevision: header?.revision ?? 0)
  }

  /// The rest of an encoded response that has only events. It shares their memory, because many watchers may resume within it.
  private static func dropEvents(_ count: Int, of response: SharedBytes) -> SharedBytes {
    let start: Int = response.withUnsafeBytes { bytes in
      var scanner = WireScanner(bytes)
      var end: Int = 0
      for _ in 0..<count { end = (try? scanner.next())?.range.upperBound ?? end }
      return end
    }
    return response.suffix(from: start)
  }

  /// The positions of events, the first of which comes at `start` or later.
  private static func positions(
    of events: [Mvccpb.Event],
    from start: EventPosition
  ) -> [EventPosition] {
    var next = start
    return events.map { event in
      let revision = event.kv?.modRevision ?? 0
      if revision != next.revision { next = EventPosition(revision: revision) }
      defer { next.number += 1 }
      return next
    }
  }
}
