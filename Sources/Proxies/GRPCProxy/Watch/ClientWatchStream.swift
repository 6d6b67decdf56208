import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer

/// The properties that two watches must have in common to share a watch at the server. They may begin
/// at different revisions.
struct WatchForm: Hashable {
  let key: [UInt8]
  let rangeEnd: [UInt8]
  let filters: Set<Int32>
  let wantsPreviousPair: Bool
  /// Whether the client accepts that a large response is split into several.
  let takesFragments: Bool

  init(_ request: Etcdserverpb.WatchCreateRequest) {
    key = request.key
    rangeEnd = request.rangeEnd
    filters = Set(request.filters.map(\.rawValue))
    wantsPreviousPair = request.prevKV
    takesFragments = request.fragment
  }

  /// About how much memory a watch takes if it shares nothing, including its request to the server.
  var watchBytes: Int { 1024 + 2 * (key.count + rangeEnd.count) }
}

/// A watch of a client. Confined to the event loop.
final class ClientWatch {
  unowned let stream: ClientWatchStream
  /// The watch ID that the client uses.
  let id: Int64
  let form: WatchForm
  let wantsProgress: Bool
  let start: Int64
  /// Earlier events are not sent, because the client has them or did not ask for them. Revision 0 when the
  /// watch begins with the next change and the server has not created it yet.
  var next: EventPosition
  /// Whether the client was told that its watch has been created.
  var isAnnounced = false
  /// Whether its last events left the call unwritable.
  var hasFilledStream = false
  /// The upstream watch that provides the events. Nil while the watch is queued or the client is slow.
  weak var source: UpstreamWatch? { didSet { updateFollowing() } }
  /// Whether the server has created `source`.
  private var isFollowing: Bool = false
  /// Its place in the `ClientWatchList` that has it.
  var slot: Int = 0

  init(
    _ stream: ClientWatchStream,
    id: Int64,
    _ request: Etcdserverpb.WatchCreateRequest
  ) {
    self.stream = stream
    self.id = id
    form = WatchForm(request)
    start = request.startRevision
    wantsProgress = request.progressNotify
    next = EventPosition(revision: max(request.startRevision, 0))
  }

  /// Call it when the source's `isCreated` has changed.
  func updateFollowing() {
    guard isFollowing != (source?.isCreated == true) else { return }
    isFollowing.toggle()
    stream.followingCount += isFollowing ? 1 : -1
  }
}

/// The watches of one Watch call. Confined to the event loop.
final class ClientWatchStream {
  let call: ServerCall
  let group: WatchGroup
  private(set) var watchers: [Int64: ClientWatch] = [:]
  private var nextID: Int64 = 0
  /// Watches that are suspended because the client is slow. They continue later from their
  /// position.
  private var behind = ClientWatchList()
  /// The number of watches whose source the server has created.
  fileprivate var followingCount: Int = 0
  /// No watch has a later start revision.
  private var latestStart: Int64 = 0
  /// Whether a progress request waits for `isFollowing`.
  var awaitsProgress = false

  init(_ call: ServerCall, _ group: WatchGroup) {
    self.call = call
    self.group = group
  }

  /// Whether each watch gets its events from a watch that the server has created. Only then does the server's progress apply.
  var isFollowing: Bool { followingCount == watchers.count }

  /// Whether no watch starts after `revision`.
  func hasStarted(by revision: Int64) -> Bool {
    if latestStart > revision { latestStart = watchers.values.lazy.map(\.start).max() ?? 0 }
    return latestStart <= revision
  }

  /// Call it when `isFollowing` may have become true.
  func repeatProgressRequest() {
    if awaitsProgress { group.requestProgress(for: self) }
  }

  func create(_ request: Etcdserverpb.WatchCreateRequest) {
    guard request.watchID == 0 || watchers[request.watchID] == nil else {
      return reject("mvcc: duplicate watch ID provided on the WatchStream")
    }
    guard group.counters.watchBytes < group.upstream.memory.plan.proxyWatchBytesMax else {
      return reject(StatusKind.tooManyRequests.rawValue)
    }
    var id = request.watchID
    if id == 0 {
      while watchers[nextID] != nil { nextID += 1 }
      id = nextID
      nextID += 1
    }
    let watcher = ClientWatch(self, id: id, request)
    watchers[id] = watcher
    latestStart = max(latestStart, watcher.start)
    group.counters.watchBytes += watcher.form.watchBytes
    group.attach(watcher)
  }

  private func reject(_ reason: String) {
    send(
      Etcdserverpb.WatchResponse(
        header: group.header,
        watchID: -1,
        created: true,
        canceled: true,
        cancelReason: reason
      )
    )
  }

  func cancel(_ id: Int64) {
    guard let watcher = watchers[id] else { return }
    remove(watcher)
    send(Etcdserverpb.WatchResponse(header: group.header, watchID: id, canceled: true))
    repeatProgressRequest()
  }

  /// Removes a watch here and from its source.
  func remove(_ watcher: ClientWatch) {
    if watchers.removeValue(forKey: watcher.id) != nil {
      group.counters.watchBytes -= watcher.form.watchBytes
    }
    behind.remove(watcher)
    group.detach(watcher)
  }

  func send(_ response: Etcdserverpb.WatchResponse) {
    call.send { response.encode(into: &$0) }
  }

  /// Suspends a watch because the client does not read fast enough. It continues from its
  /// position when the call is writable again.
  func holdBack(_ watcher: ClientWatch) {
    group.detach(watcher)
    watcher.hasFilledStream = false
    behind.append(watcher)
    guard behind.count == 1 else { return }
    call.whenWritable { [weak self] _ in self?.catchUp() }
  }

  private func catchUp() {
    for watcher in behind.takeAll() { group.attach(watcher) }
    repeatProgressRequest()
  }
}
