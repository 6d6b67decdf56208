import MartletProto

/// The position of a watch. It filters the members' responses so that every event is delivered
/// once.
///
/// A value without I/O. Members send events in the order of revisions; a large response comes in
/// fragments, which may cut a revision in two.
struct WatchPosition {
  /// The first revision that is wanted next; 0 until the server has reported its current revision.
  private(set) var nextRevision: Int64
  /// Events of the last revision of a fragment: more of it may follow.
  private var held: [Mvccpb.Event] = []

  init(startRevision: Int64) {
    nextRevision = startRevision
  }

  /// The watch was created when the store was at `revision`.
  mutating func created(at revision: Int64) {
    held = []
    if nextRevision == 0 { nextRevision = revision + 1 }
  }

  /// The member has sent everything up to `revision`. False when that is nothing new.
  mutating func advance(upTo revision: Int64) -> Bool {
    guard held.isEmpty, revision >= nextRevision else { return false }
    nextRevision = revision + 1
    return true
  }

  /// The new events of a response, in whole revisions, and the last of those revisions; nil when
  /// there is nothing to deliver. A progress response yields no events.
  mutating func take(
    _ response: Etcdserverpb.WatchResponse
  ) -> (events: [Mvccpb.Event], revision: Int64)? {
    if response.events.isEmpty, !response.fragment, held.isEmpty {
      let revision = response.header?.revision ?? 0
      return advance(upTo: revision) ? ([], revision) : nil
    }
    var events: [Mvccpb.Event] = response.events
    // Only a faulty server repeats events that were delivered before a reconnection.
    if events.contains(where: isDelivered) { events.removeAll(where: isDelivered) }
    if !held.isEmpty {
      let isSameRevision: Bool = events.last?.kv?.modRevision == held.last?.kv?.modRevision
      // A revision may have thousands of fragments, so the held events are not copied.
      held.append(contentsOf: events)
      if response.fragment, isSameRevision { return nil }
      events = exchange(&held, with: [])
    }
    if response.fragment, let last = events.last?.kv?.modRevision {
      let cut = events.firstIndex { $0.kv?.modRevision == last } ?? events.endIndex
      held = Array(events[cut...])
      events.removeSubrange(cut...)
    }
    guard let last = events.last?.kv?.modRevision else { return nil }
    nextRevision = last + 1
    return (events, last)
  }

  private func isDelivered(_ event: Mvccpb.Event) -> Bool {
    (event.kv?.modRevision ?? 0) < nextRevision
  }
}
