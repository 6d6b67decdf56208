import Logging
import MartletProto
import MartletRPC

/// A watch over all its connections.
actor WatchSession {
  private let scope: CallScope
  private let range: KeyRange
  private let options: WatchOptions
  /// Whether it continues after an interruption. Otherwise it ends, and its owner reads the keys again.
  private let resumes: Bool
  private var history = WatchHistory()
  private var position: WatchPosition
  private var channel: (any WatchChannel)?
  /// Why the watch has ended; nil while it is running.
  private var ending: ClientError?
  private var isReading = false
  private var backoff: RetryBackoff
  /// Whether the current channel has delivered anything since it was opened.
  private var hasChannelDelivered = false
  /// Whether the reader waits for a report of progress.
  private var isProgressRequested = false
  private var progressRepeater: Task<Void, any Error>?
  /// The store's revision when the watch was requested. The member may still be sending earlier
  /// events.
  private var historyEnd: Int64 = 0
  /// The number of premature progress responses since the last event.
  private var earlyAnswerCount = 0
  /// The watch moves to a dedicated stream if its reader is too slow for a shared one.
  private(set) var stream: WatchStreamKind

  /// The watch ID of a response that applies to all watches of its stream.
  static let everyWatch: Int64 = -1
  /// The number of retries after a premature progress response while no events arrive, and the
  /// pause before each. A member serves its unsynced watches ten times a second.
  private static let earlyAnswersMax = 5
  private static let askAgainPause = Duration.milliseconds(200)
  /// The time after which a progress request without a response is repeated.
  private static let unansweredPause = Duration.seconds(1)

  init(
    _ scope: CallScope,
    _ range: KeyRange,
    _ options: WatchOptions,
    resumes: Bool = true,
    stream: WatchStreamKind = .shared
  ) {
    self.resumes = resumes
    self.stream = stream
    self.scope = scope
    self.range = range
    self.options = options
    position = WatchPosition(startRevision: options.startRevision ?? 0)
    backoff = RetryBackoff(scope.caller.configuration)
  }

  /// Creates the watch at a member; returns the store's revision then.
  func start() async throws(ClientError) -> Int64 {
    try await open()
  }

  func requestProgress() {
    isProgressRequested = true
    channel?.requestProgress()
    progressRepeater?.cancel()
    progressRepeater = Task { [weak self] in
      repeat {
        try await Task.sleep(for: Self.unansweredPause)
      } while await self?.repeatProgressRequest() == true
    }
  }

  /// Has the owner of a watch that does not resume verify by a read that it lacks nothing up to `revision`.
  func suggest(_ revision: Int64) {
    channel?.suggest(revision)
  }

  /// Ends the watch if a read at `revision`, made after its creation, may be from another history than its buffered events.
  func endUnlessContinuous(withReadAt revision: Int64) {
    guard revision < historyEnd || channel?.isOver != false else { return }
    end(ClientError(.unavailable, "the watch was interrupted during the read", outcome: .notDone))
  }

  /// Recent releases of etcd ignore the request while any watch of the stream is unsynced. Returns
  /// whether the response is still outstanding.
  private func repeatProgressRequest() -> Bool {
    guard isProgressRequested, ending == nil else { return false }
    // Without a reader, the response may have arrived already.
    if isReading { channel?.requestProgress() }
    return true
  }

  /// Ends the watch: its reader gets `error`.
  func end(_ error: ClientError) {
    if ending == nil { ending = error }
    channel?.cancel()
    channel = nil
  }

  /// The next batch. One caller at a time: another gets `invalidArgument`, and the first is
  /// unaffected. After the watch has ended, every call throws its final error.
  func next() async throws(ClientError) -> WatchBatch {
    guard !isReading else { throw .invalid("two tasks read one watch at the same time") }
    isReading = true
    defer { isReading = false }
    while true {
      if let ending { throw ending }
      guard let channel else {
        try await resume()
        continue
      }
      do throws(ClientError) {
        switch try await next(of: channel) {
        case .response(let response):
          if !hasChannelDelivered { backoff = RetryBackoff(scope.caller.configuration) }
          hasChannelDelivered = true
          if response.watchID == Self.everyWatch, !response.canceled {
            if let batch = await progress(response, from: channel) { return batch }
          } else if let batch = try take(response, from: channel) {
            return batch
          }
        case .unproven(let revision):
          let header = ResponseHeader(Etcdserverpb.ResponseHeader(revision: revision))
          return WatchBatch(events: [], revision: position.nextRevision - 1, header: header)
        case .complete(let revision):
          if position.advance(upTo: revision) { history.revision = revision }
        case .tooSlow:
          stream = .dedicated
          self.channel = nil
          if !resumes {
            end(ClientError(.unavailable, "the reader was too slow", outcome: .notDone))
          }
        case .over:
          throw ClientError(.unavailable, "the watch's stream ended", outcome: .notDone)
        }
      } catch {
        try await channelFailed(error)
      }
    }
  }

  private func next(of channel: any WatchChannel) async throws(ClientError) -> WatchChannelEvent {
    do throws(RPCError) {
      return try await channel.next()
    } catch {
      throw scope.caller.streamFailure(error, channel.endpoint)
    }
  }

  private func take(
    _ response: Etcdserverpb.WatchResponse,
    from channel: any WatchChannel
  ) throws(ClientError) -> WatchBatch? {
    if response.canceled {
      var error = ClientError(
        reason: response.cancelReason,
        endpoint: channel.endpoint.name,
        compactRevision: response.compactRevision > 0 ? response.compactRevision : nil
      )
      error.header = ResponseHeader(response.header)
      throw error
    }
    earlyAnswerCount = 0
    guard let (events, revision) = position.take(response) else { return nil }
    history.revision = revision
    if events.isEmpty, !options.reportsProgress { return nil }
    var delivered: [WatchEvent] = []
    delivered.reserveCapacity(events.count)
    for wire in events { if let event = WatchEvent(wire, scope) { delivered.append(event) } }
    if resumes { history.record(delivered) }
    return WatchBatch(
      events: delivered,
      revision: revision,
      header: ResponseHeader(response.header)
    )
  }

  /// Converts a progress response to a batch; nil if the reader has not requested progress.
  private func progress(
    _ response: Etcdserverpb.WatchResponse,
    from channel: any WatchChannel
  ) async -> WatchBatch? {
    let header = ResponseHeader(response.header)
    if header.revision >= position.nextRevision {
      // An unstructured task, because the result belongs to the watch and the current reader may be
      // cancelled.
      let (endpoint, caller) = (channel.endpoint, scope.caller)
      let isInOrder = await Task { await endpoint.progressOrder.holds(at: endpoint, caller) }.value
      if isInOrder {
        if position.advance(upTo: header.revision) { history.revision = header.revision }
      } else if resumes, historyEnd >= position.nextRevision,
        earlyAnswerCount < Self.earlyAnswersMax
      {
        earlyAnswerCount += 1
        if isProgressRequested { askAgain(channel) }
        return nil
      }
    }
    guard isProgressRequested else { return nil }
    isProgressRequested = false
    // The owner of a watch that does not resume verifies the rest up to the header's revision itself.
    let proven = position.nextRevision - 1
    return WatchBatch(
      events: [],
      revision: resumes ? max(header.revision, proven) : proven,
      header: header
    )
  }

  private func askAgain(_ channel: any WatchChannel) {
    Task { [weak channel] in
      try? await Task.sleep(for: Self.askAgainPause)
      channel?.requestProgress()
    }
  }

  private func channelFailed(_ failure: ClientError) async throws(ClientError) {
    // The next reader resumes where this one stopped.
    if Task.isCancelled, ending == nil, channel?.outlivesReaders == true { throw .canceled() }
    channel?.endpoint.progressOrder.forget()
    channel?.cancel()
    channel = nil
    if let ending { throw ending }
    if Task.isCancelled { throw .canceled() }
    guard resumes,
      failure.isTransient
        // Authentication was enabled while the watch was running.
        || (failure.code == .userNameEmpty && scope.caller.configuration.credentials != nil)
    else {
      ending = failure
      throw failure
    }
    scope.caller.telemetry.count(.watchMoves)
    scope.caller.configuration.logger.debug(
      "resuming a watch on a new stream",
      metadata: ["reason": "\(failure)", "revision": "\(position.nextRevision)"]
    )
    if !hasChannelDelivered { try await scope.pause(for: backoff.nextPause()) }
  }

  private func resume() async throws(ClientError) {
    do throws(ClientError) {
      _ = try await open()
    } catch {
      hasChannelDelivered = false
      try await channelFailed(error)
    }
  }

  private func open() async throws(ClientError) -> Int64 {
    let request = options.request(range, scope, from: position.nextRevision)
    let (channel, created) = try await scope.openWatch(request, on: stream)
    let revision = created.header?.revision ?? 0
    try await history.verify(range, memberRevision: revision, KV(scope: scope))
    if let ending {
      channel.cancel()
      throw ending
    }
    hasChannelDelivered = false
    self.channel = channel
    position.created(at: revision)
    history.revision = max(history.revision, min(revision, position.nextRevision - 1))
    if history.quietSince == nil, options.only != .delete {
      history.quietSince = position.nextRevision - 1
    }
    historyEnd = revision
    earlyAnswerCount = 0
    if created.canceled { _ = try take(created, from: channel) }
    if isProgressRequested { channel.requestProgress() }
    return revision
  }
}
