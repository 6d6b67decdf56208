import MartletProto
import MartletRPC
import Synchronization

/// The channel on which one member delivers one watch.
protocol WatchChannel: AnyObject, Sendable {
  var endpoint: Endpoint { get }
  /// Whether the channel remains usable, without losing a response, after its reader is cancelled.
  var outlivesReaders: Bool { get }
  /// Whether the stream is known to have ended. Responses may still be buffered.
  var isOver: Bool { get }

  /// Sends the create request, whose result is the first response. Call it once.
  func create(_ request: Etcdserverpb.WatchRequest)
  /// One reader at a time.
  func next() async throws(RPCError) -> WatchChannelEvent
  /// Requests a progress response, which has the watch ID `WatchSession.everyWatch`.
  func requestProgress()
  /// Ends the watch at the member.
  func cancel()
  /// Delivers `WatchChannelEvent.unproven`, if the channel can.
  func suggest(_ revision: Int64)
}

/// The kind of stream that carries a watch.
enum WatchStreamKind {
  case shared
  /// Shared by watches that last a few seconds, and need no progress.
  case brief
  case dedicated
}

enum WatchChannelEvent {
  case response(Etcdserverpb.WatchResponse)
  /// The inbox has overflowed. The watch is cancelled at the member, and must resume on another
  /// stream.
  case tooSlow
  /// The cluster has reached this revision, but the member has not reported its progress.
  case unproven(Int64)
  /// The stream is about to end, and has delivered all events up to this revision.
  case complete(upTo: Int64)
  /// The stream has ended.
  case over
}

/// A watch with a stream of its own: a slow reader holds the member back.
final class DedicatedWatchChannel: WatchChannel {
  private let call: StreamingCall<Etcdserverpb.WatchRequest, Etcdserverpb.WatchResponse>
  private let use: EndpointUse

  var endpoint: Endpoint { use.endpoint }
  var outlivesReaders: Bool { false }

  init(_ attempt: CallExecutor.Attempt) async throws(RPCError) {
    use = EndpointUse(attempt.endpoint)
    call = try await WatchClient(attempt.client).watch(options: attempt.watchOptions)
    endpoint.dedicatedWatches.withLock { [call] in $0[ObjectIdentifier(self)] = call }
  }

  deinit {
    let id = ObjectIdentifier(self)
    endpoint.dedicatedWatches.withLock { $0[id] = nil }
  }

  func create(_ request: Etcdserverpb.WatchRequest) {
    call.post(request)
  }

  func next() async throws(RPCError) -> WatchChannelEvent {
    var iterator = call.responses.makeAsyncIterator()
    return try await iterator.next(isolation: nil).map { .response($0) } ?? .over
  }

  func requestProgress() {
    call.post(.progress)
  }

  func cancel() {
    call.cancel()
  }

  var isOver: Bool { call.responses.hasEnded }

  func suggest(_ revision: Int64) {}
}

/// A watch on a stream that it shares. Releasing it ends the watch.
final class SharedWatchChannel: WatchChannel {
  private let stream: SharedWatchStream
  private let inbox = WatchInbox()
  private let hasLeft = Atomic<Bool>(false)

  var endpoint: Endpoint { stream.use.endpoint }
  var outlivesReaders: Bool { true }

  init(_ stream: SharedWatchStream) {
    self.stream = stream
  }

  deinit {
    cancel()
  }

  func create(_ request: Etcdserverpb.WatchRequest) {
    stream.create(request, for: inbox)
  }

  func next() async throws(RPCError) -> WatchChannelEvent {
    try await inbox.next()
  }

  func requestProgress() {
    stream.requestProgress(for: inbox)
  }

  func cancel() {
    guard !hasLeft.exchange(true, ordering: .relaxed) else { return }
    stream.leave(inbox)
    inbox.end(RPCError(.canceled, mayHaveBeenProcessed: false))
  }

  var isOver: Bool { stream.isOver }

  func suggest(_ revision: Int64) {
    if endpoint.proxyRules.withLock({ $0.confirmsByReading }) { inbox.suggest(revision) }
  }
}

extension Etcdserverpb.WatchRequest {
  /// A progress request.
  static var progress: Self {
    var request = Self()
    request.requestUnion = .progressRequest(Etcdserverpb.WatchProgressRequest())
    return request
  }
}

extension CallExecutor.Attempt {
  /// The options for watch streams. They have no deadline, and require a leader, because a
  /// partitioned member would otherwise stay silent indefinitely.
  var watchOptions: CallOptions {
    var options = streamOptions
    options.metadata.append(CallOptions.requiresLeader)
    return options
  }
}

extension CallScope {
  /// Creates a watch at a member; returns the member's response.
  func openWatch(
    _ request: Etcdserverpb.WatchCreateRequest,
    on kind: WatchStreamKind
  ) async throws(ClientError) -> (any WatchChannel, Etcdserverpb.WatchResponse) {
    var mayHaveStaleToken = caller.configuration.credentials != nil
    return try await call("Watch/Watch", .read) { attempt async throws(RPCError) in
      var (channel, created) = try await create(request, on: kind, attempt)
      // A watch that begins in the future withholds progress from its whole stream. One without a start revision has the
      // same events, unless the store has advanced in between, and `WatchPosition` drops earlier ones.
      if kind != .brief, !created.canceled,
        max(created.header?.revision ?? 0, 0) < request.startRevision
      {
        var current: Etcdserverpb.WatchCreateRequest = request
        current.startRevision = 0
        (channel, created) = try await create(current, on: kind, attempt, replacing: channel)
        if !created.canceled, !(1..<request.startRevision).contains(created.header?.revision ?? 0) {
          (channel, created) = try await create(request, on: kind, attempt, replacing: channel)
        }
      }
      guard created.canceled, created.compactRevision == 0 else { return (channel, created) }
      let refusal = ClientError(reason: created.cancelReason, endpoint: nil)
      // Older releases of etcd also return this error for an expired token.
      if refusal.code == .permissionDenied, mayHaveStaleToken {
        mayHaveStaleToken = false
        throw RPCError(
          RPCStatus(.unauthenticated, .invalidAuthToken),
          mayHaveBeenProcessed: false
        )
      }
      throw RPCError(
        RPCStatus(.permissionDenied, created.cancelReason),
        mayHaveBeenProcessed: false
      )
    }
  }

  private func create(
    _ request: Etcdserverpb.WatchCreateRequest,
    on kind: WatchStreamKind,
    _ attempt: CallExecutor.Attempt,
    replacing old: (any WatchChannel)? = nil
  ) async throws(RPCError) -> (any WatchChannel, Etcdserverpb.WatchResponse) {
    let channel: any WatchChannel =
      switch kind {
      case .shared, .brief:
        attempt.endpoint.joinWatchStream(attempt, hasHeartbeat: kind == .shared, caller)
      case .dedicated: try await DedicatedWatchChannel(attempt)
      }
    // Only now, because a shared stream ends with its last watch.
    old?.cancel()
    return try await attempt.withTimeout(cancelling: channel.cancel) {
      () async throws(RPCError) in
      channel.create(.init(requestUnion: .createRequest(request)))
      return (channel, try await Self.creation(channel))
    }
  }

  private static func creation(
    _ channel: any WatchChannel
  ) async throws(RPCError) -> Etcdserverpb.WatchResponse {
    while case .response(let response) = try await channel.next() {
      if response.created { return response }
    }
    throw RPCError(.unavailable("the watch's stream ended"), mayHaveBeenProcessed: false)
  }
}
