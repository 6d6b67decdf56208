import MartletProto
import MartletRPC
import Synchronization

/// The channel on which one member delivers one watch.
protocol WatchChannel: AnyObject, Sendable {
  var endpoint: Endpoint { get }
  /// Whether the channel remains usable, without losing a response, after its reader is cancelled.
  var outlivesReaders: Bool { get }

  /// Sends the create request, whose result is the first response. Call it once.
  func create(_ request: Etcdserverpb.WatchRequest)
  /// One reader at a time.
  func next() async throws(RPCError) -> WatchChannelEvent
  /// Requests a progress response, which has the watch ID `WatchSession.everyWatch`.
  func requestProgress()
  /// Ends the watch at the member.
  func cancel()
  /// Keeps new watches off this stream, because the member may no longer accept its token.
  func refuseNewWatches()
}

enum WatchChannelEvent {
  case response(Etcdserverpb.WatchResponse)
  /// The inbox has overflowed. The watch is cancelled at the member, and must resume on another
  /// stream.
  case tooSlow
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

  func refuseNewWatches() {}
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

  func refuseNewWatches() {
    stream.retire()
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
  ///
  /// `isAlone`: The watch gets a stream of its own.
  func openWatch(
    _ request: Etcdserverpb.WatchRequest,
    isAlone: Bool
  ) async throws(ClientError) -> (any WatchChannel, Etcdserverpb.WatchResponse) {
    var isTokenDoubted = caller.configuration.credentials != nil
    return try await call("Watch/Watch", .read) { attempt async throws(RPCError) in
      let channel: any WatchChannel =
        isAlone
        ? try await DedicatedWatchChannel(attempt) : attempt.endpoint.joinWatchStream(attempt)
      let created = try await attempt.withTimeout(cancelling: { channel.cancel() }) {
        () async throws(RPCError) in
        channel.create(request)
        return try await Self.creation(channel)
      }
      guard created.canceled, created.compactRevision == 0 else { return (channel, created) }
      let refusal = ClientError(reason: created.cancelReason, endpoint: nil)
      // Older servers also return this error for an expired token.
      if refusal.code == .permissionDenied, isTokenDoubted {
        isTokenDoubted = false
        channel.refuseNewWatches()
        throw RPCError(
          RPCStatus(.unauthenticated, "etcdserver: invalid auth token"),
          mayHaveBeenProcessed: false
        )
      }
      if refusal.code == .invalidAuthToken || refusal.code == .authRevisionIsOld {
        channel.refuseNewWatches()
      }
      throw RPCError(
        RPCStatus(.permissionDenied, created.cancelReason),
        mayHaveBeenProcessed: false
      )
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
