import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer
import NIOCore

/// The watches of one identity: a stream to the server, and the watches on it. Confined to the event
/// loop.
///
/// Every watch of a client first gets a watch of its own at the server, or shares one with others that
/// begin at the same revision, because only the server knows the current revision and the events since
/// the start revision. When it has caught up with the current watch of its form, the client's watch is
/// moved to that one, and its own is cancelled. So in the long run the server has one watch for each
/// form.
final class WatchGroup {
  let identity: CallIdentity
  let upstream: Upstream
  let namespace: ProxyNamespace
  let counters: WatchCounters
  /// Called for each client's stream that the proxy ends.
  private let onEnd: (ClientWatchStream) -> Void
  private var streams: [ObjectIdentifier: ClientWatchStream] = [:]
  var watches: [Int64: UpstreamWatch] = [:]
  /// For each form, the watch that others join.
  var current: [WatchForm: UpstreamWatch] = [:]
  /// The IDs of the watches that were requested and not yet confirmed, in the order of the requests.
  var creating: ArraySlice<Int64> = []
  /// For each form, the last watch that was requested and not yet confirmed. A new watch with the same
  /// start revision joins it.
  private var beginning: [WatchForm: UpstreamWatch] = [:]
  /// Watches without a start revision that came while another one of their form was being created. They
  /// cannot join it, because it may begin before a change that their clients know to be done already.
  /// So they are requested together once the other one is confirmed.
  private var queued: [WatchForm: ClientWatchList] = [:]
  /// The clients' streams that wait for the response to a progress request.
  private var progressWaiters: Set<ObjectIdentifier> = []
  private var nextID: Int64 = 1
  private(set) var stream: UpstreamCall?
  /// The header of the server's last response.
  var header: Etcdserverpb.ResponseHeader?
  private var isClosed = false
  private var backoff: Backoff = Upstream.streamBackoff

  private static let path = "/etcdserverpb.Watch/Watch"

  init(
    upstream: Upstream,
    identity: CallIdentity,
    namespace: ProxyNamespace,
    _ counters: WatchCounters,
    onEnd: @escaping (ClientWatchStream) -> Void
  ) {
    self.upstream = upstream
    self.identity = identity
    self.namespace = namespace
    self.counters = counters
    self.onEnd = onEnd
  }

  var isEmpty: Bool { streams.isEmpty }
  var watchCount: Int { watches.count }

  // MARK: Clients

  func join(_ stream: ClientWatchStream) {
    streams[ObjectIdentifier(stream)] = stream
  }

  func leave(_ stream: ClientWatchStream) {
    streams[ObjectIdentifier(stream)] = nil
    for watcher in stream.watchers.values { stream.remove(watcher) }
  }

  /// Ends a client's stream, unless it has left already.
  func end(_ client: ClientWatchStream, _ status: RPCStatus) {
    guard streams[ObjectIdentifier(client)] != nil else { return }
    client.call.finish(status)
    onEnd(client)
  }

  func close() {
    isClosed = true
    stream?.cancel()
    stream = nil
  }

  /// Finds an upstream watch that provides the events from the watch's position on, or requests one.
  func attach(_ watcher: ClientWatch) {
    let start = watcher.next.revision
    if let current = current[watcher.form], current.isCreated, start > 0,
      watcher.next >= current.next
    {
      current.add(watcher)
      announce(watcher, revision: max(header?.revision ?? 0, current.next.revision - 1))
      return
    }
    if let watch = beginning[watcher.form], watch.next.revision == start {
      if start > 0 {
        watch.add(watcher)
      } else {
        queued[watcher.form, default: ClientWatchList()].append(watcher)
      }
      return
    }
    begin([watcher], watcher.form, start)
  }

  /// Requests a watch from the server for these clients' watches.
  func begin(_ watchers: some Sequence<ClientWatch>, _ form: WatchForm, _ start: Int64) {
    let watch = UpstreamWatch(id: nextID, form: form, startRevision: start)
    nextID += 1
    watches[watch.id] = watch
    for watcher in watchers { watch.add(watcher) }
    if stream == nil { open() } else { create(watch) }
  }

  /// The server has answered the request for a watch, or the watch is no longer needed: requests the
  /// queued watches of its form.
  func endBeginning(_ watch: UpstreamWatch) {
    guard beginning[watch.form] === watch else { return }
    beginning[watch.form] = nil
    if let watchers = queued.removeValue(forKey: watch.form) { begin(watchers, watch.form, 0) }
  }

  /// Removes a client's watch from its source. The source is cancelled when it has no other watches.
  func detach(_ watcher: ClientWatch) {
    guard let watch = watcher.source else {
      queued[watcher.form]?.remove(watcher)
      if queued[watcher.form]?.isEmpty == true { queued[watcher.form] = nil }
      return
    }
    watch.remove(watcher)
    if watch.watchers.isEmpty { drop(watch, tellsServer: true) }
  }

  /// Removes an upstream watch, and cancels it at the server if `tellsServer` is true.
  func drop(_ watch: UpstreamWatch, tellsServer: Bool) {
    watches[watch.id] = nil
    if current[watch.form] === watch { current[watch.form] = nil }
    if tellsServer { send(.init(requestUnion: .cancelRequest(.init(watchID: watch.id)))) }
    endBeginning(watch)
  }

  /// Tells a client, once, that its watch has been created.
  func announce(_ watcher: ClientWatch, revision: Int64) {
    guard !watcher.isAnnounced else { return }
    watcher.isAnnounced = true
    var header = header
    header?.revision = revision
    watcher.stream.send(
      Etcdserverpb.WatchResponse(header: header, watchID: watcher.id, created: true)
    )
  }

  /// Asks the server for its progress. It answers when all watches of the stream have received all
  /// events so far.
  func requestProgress(for client: ClientWatchStream) {
    let id = ObjectIdentifier(client)
    client.awaitsProgress = !client.isFollowing
    guard !client.awaitsProgress, !watches.isEmpty else { return }
    // The request is sent again, because etcd ignores it while a watch catches up.
    progressWaiters.insert(id)
    send(.init(requestUnion: .progressRequest(.init())))
  }

  /// Answers the clients that asked for progress, if the server's response covers all their watches.
  func answerProgress() {
    let waiters = progressWaiters
    progressWaiters = []
    for id in waiters {
      guard let client = streams[id] else { continue }
      // As at a server, no progress is reported before the start of a watch.
      if client.isFollowing, client.hasStarted(by: header?.revision ?? 0) {
        client.send(Etcdserverpb.WatchResponse(header: header, watchID: -1))
      } else {
        client.awaitsProgress = true
      }
    }
  }

  // MARK: The server's stream

  private func open() {
    let headers = upstream.headers(Self.path, metadata: upstream.forwarding(identity.metadata))
    let call = UpstreamCall(headers: headers, sink: self)
    stream = call
    creating = []
    beginning = [:]
    upstream.start(call)
    for id in watches.keys.sorted() {
      guard let watch = watches[id] else { continue }
      create(watch)
    }
    for (form, watchers) in queued where beginning[form] == nil {
      queued[form] = nil
      begin(watchers, form, 0)
    }
    if !progressWaiters.isEmpty { send(.init(requestUnion: .progressRequest(.init()))) }
  }

  private func create(_ watch: UpstreamWatch) {
    watch.isCreated = false
    // The server begins with the first event of the revision, whatever came before.
    watch.next.number = 0
    watch.gathered = ([], 0)
    creating.append(watch.id)
    beginning[watch.form] = watch
    send(.init(requestUnion: .createRequest(watch.request)))
  }

  private func send(_ request: Etcdserverpb.WatchRequest) {
    stream?.send(SharedBytes(encoding: request))
  }
}

extension WatchGroup: UpstreamSink {
  func upstreamReceived(_ message: UnsafeRawBufferPointer) {
    if let refusal = upstream.memory.refusal(toDecode: message) {
      stream.take()?.cancel()
      return endClients(refusal)
    }
    // The response cannot be decoded, so the stream is replaced by a new one.
    guard let response = try? Etcdserverpb.WatchResponse(decoding: message) else {
      stream?.cancel()
      streamLost()
      return
    }
    backoff.reset()
    received(response, byteCount: message.count)
  }

  func upstreamEnded(_ end: CallEnd) {
    guard !isClosed else { return }
    if identity.resumes(after: end.status) { return streamLost() }
    stream = nil
    endClients(end.streamStatus)
  }

  private func endClients(_ status: RPCStatus) {
    for client in Array(streams.values) { end(client, status) }
  }

  /// Opens a new stream after a pause. The watches continue there from their positions.
  private func streamLost() {
    stream = nil
    creating = []
    beginning = [:]
    for watch in watches.values { watch.isCreated = false }
    upstream.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(backoff.next())) {
      [weak self] in
      guard let self, self.stream == nil, !self.isClosed, !self.watches.isEmpty else { return }
      self.open()
    }
  }
}
