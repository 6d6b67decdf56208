import MartletProto

/// A watch at the server, which provides the events for any number of clients' watches. Confined to the
/// event loop.
final class UpstreamWatch {
  let id: Int64
  let form: WatchForm
  /// The lowest position of the next event. Until the server has created the watch, this is the requested
  /// start revision, where 0 means "from the next change on".
  var next: EventPosition
  /// Whether the server has confirmed the watch on the current stream.
  var isCreated = false {
    didSet { for watcher in watchers { watcher.updateFollowing() } }
  }
  /// The fragments of a response that its clients take only as a whole, and their encoded size.
  var gathered: (events: [Mvccpb.Event], bytes: Int) = ([], 0)
  /// The clients' watches, in the order in which they were added.
  private(set) var watchers = ClientWatchList()

  init(id: Int64, form: WatchForm, startRevision: Int64) {
    self.id = id
    self.form = form
    next = EventPosition(revision: startRevision)
  }

  func add(_ watcher: ClientWatch) {
    watcher.source = self
    watchers.append(watcher)
  }

  func remove(_ watcher: ClientWatch) {
    watcher.source = nil
    watchers.remove(watcher)
  }

  /// Removes all clients' watches and returns them.
  func takeWatchers() -> [ClientWatch] {
    watchers.takeAll()
  }

  var request: Etcdserverpb.WatchCreateRequest {
    Etcdserverpb.WatchCreateRequest(
      key: form.key,
      rangeEnd: form.rangeEnd,
      startRevision: next.revision,
      progressNotify: true,
      filters: form.filters.sorted().map { .init(rawValue: $0) },
      prevKV: form.wantsPreviousPair,
      watchID: id,
      // A message that is too large would end the stream, which the watches of other clients share.
      fragment: true
    )
  }
}
