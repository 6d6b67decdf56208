import Logging
import MartletBase
import MartletProto
import MartletRPC

/// A watch over all its connections: performs the steps of a `WatchMachine`.
actor WatchSession {
  private let scope: CallScope
  private let reportsProgress: Bool
  private var machine: WatchMachine
  private var channel: (any WatchChannel)?
  private var isReading = false
  private var backoff: RetryBackoff
  private var progressRepeater: Task<Void, any Error>?
  /// The watch moves to a dedicated stream if its reader is too slow for a shared one.
  private(set) var stream: WatchStreamKind

  /// The watch ID of a response that applies to all watches of its stream.
  static let everyWatch: Int64 = -1

  init(
    _ scope: CallScope,
    _ range: KeyRange,
    _ options: WatchOptions,
    resumes: Bool = true,
    stream: WatchStreamKind = .shared
  ) {
    self.stream = stream
    self.scope = scope
    reportsProgress = options.reportsProgress
    machine = WatchMachine(
      options.request(range, scope),
      resumes: resumes,
      canLogIn: scope.caller.configuration.credentials != nil
    )
    backoff = RetryBackoff(scope.caller.configuration)
  }

  /// Creates the watch at a member; returns the store's revision then.
  func start() async throws(ClientError) -> Int64 {
    if case .create(let request) = machine.step { try await create(request, in: scope) }
    return machine.creationRevision
  }

  func requestProgress() {
    let wasPending: Bool = machine.wantsProgress
    machine.requestProgress()
    channel?.requestProgress()
    // Frequent requests must not postpone the repetition, which shows that an old etcd has sent all events.
    guard !wasPending else { return }
    progressRepeater?.cancel()
    progressRepeater = Task { [weak self] in
      repeat {
        try await Task.sleep(for: WatchHeartbeat.interval)
      } while await self?.repeatProgressRequest() == true
    }
  }

  /// The probe has its own stream, because a watch that is behind delays the responses on its stream.
  func endIfProgressIsIgnored(probing range: KeyRange) async {
    let probe = WatchSession(scope, range, WatchOptions(), stream: .dedicated)
    do throws(ClientError) {
      _ = try await probe.start()
      await probe.requestProgress()
      _ = try await withTimeout(WatchHeartbeat.silenceMax) { () async throws(ClientError) in
        try await probe.next()
      }
    } catch {
      if error.code == .canceled, !Task.isCancelled { end(.progressIgnored) }
    }
    await probe.end(.canceled())
  }

  /// Has the owner of a watch that does not resume verify by a read that it lacks nothing up to `revision`.
  func suggest(_ revision: Int64) {
    channel?.suggest(revision)
  }

  /// Ends the watch if a read at `revision`, made after its creation, may be from another history than its buffered events.
  func endUnlessContinuous(withReadAt revision: Int64) {
    guard revision < machine.creationRevision || channel?.isOver != false else { return }
    end(.interrupted("the watch was interrupted during the read"))
  }

  /// Recent releases of etcd ignore the request while any watch of the stream is unsynced. Returns
  /// whether the response is still outstanding.
  private func repeatProgressRequest() -> Bool {
    // Without a reader, the response may have arrived already.
    if machine.wantsProgress, isReading {
      machine.repeatedProgressRequest()
      channel?.requestProgress()
    }
    return machine.wantsProgress
  }

  /// Ends the watch: its reader gets `error`.
  func end(_ error: ClientError) {
    machine.end(error)
    channel.take()?.cancel()
  }

  /// The next batch. One caller at a time: another gets `invalidArgument`, and the first is
  /// unaffected. After the watch has ended, every call throws its final error.
  func next() async throws(ClientError) -> WatchBatch {
    guard !isReading else { throw .invalid("two tasks read one watch at the same time") }
    isReading = true
    defer { isReading = false }
    while true {
      let failureCount: Int = machine.failureCount
      do throws(ClientError) {
        if let batch = try await perform(machine.step) { return batch }
      } catch {
        // The next reader continues where this one has stopped.
        if !Task.isCancelled { machine.failed(error) }
      }
      if case .end(let error) = machine.step {
        end(error)
        throw error
      }
      guard !Task.isCancelled else { throw .canceled() }
      guard machine.failureCount > failureCount else { continue }
      if failureCount == 0 {
        backoff = RetryBackoff(scope.caller.configuration)
      } else {
        try await scope.pause(for: backoff.nextPause())
      }
    }
  }

  private func perform(_ step: WatchMachine.Step) async throws(ClientError) -> WatchBatch? {
    switch step {
    case .create(let request):
      scope.caller.telemetry.count(.watchMoves)
      scope.caller.configuration.logger.debug(
        "resuming a watch on a new stream",
        metadata: ["revision": "\(request.startRevision)"]
      )
      try await create(request, in: attemptScope)
    case .read(let request): machine.read(try await KV(scope: attemptScope).send(request))
    case .receive: return try await receive()
    case .end: break
    }
    return nil
  }

  /// With several endpoints, a call leaves a hung member by itself.
  private var attemptScope: CallScope {
    guard scope.caller.endpoints.count == 1 else { return scope }
    var shortened: CallScope = scope
    shortened.deadline = min(machine.attemptTimeout, scope.deadline ?? machine.attemptTimeout)
    return shortened
  }

  private func create(
    _ request: Etcdserverpb.WatchCreateRequest,
    in scope: CallScope
  ) async throws(ClientError) {
    channel.take()?.cancel()
    let (opened, created) = try await scope.openWatch(request, on: stream)
    channel = opened
    if created.canceled { throw ClientError(cancelling: created, at: opened.endpoint) }
    machine.created(at: created.header?.revision ?? 0)
    if machine.wantsProgress { opened.requestProgress() }
  }

  private func receive() async throws(ClientError) -> WatchBatch? {
    guard let channel else { throw .interrupted("the watch's stream ended") }
    let event: WatchChannelEvent
    do throws(RPCError) {
      event = try await channel.next()
    } catch {
      if !(Task.isCancelled && channel.outlivesReaders) { drop(channel) }
      throw scope.caller.streamFailure(error, channel.endpoint)
    }
    switch event {
    case .response(let response) where response.canceled:
      drop(channel)
      machine.failed(ClientError(cancelling: response, at: channel.endpoint))
    case .response(let response) where response.watchID == Self.everyWatch:
      let reported: Int64 = response.header?.revision ?? 0
      let isInOrder: Bool =
        reported > machine.revision ? await isProgressInOrder(at: channel.endpoint) : true
      return batch(machine.progressed(to: reported, isInOrder: isInOrder), response.header)
    case .response(let response):
      let delivery: WatchMachine.Delivery? = machine.received(response)
      if reportsProgress || delivery?.events.isEmpty == false {
        return batch(delivery, response.header)
      }
    case .unproven(let revision):
      return batch(.init(revision: machine.revision), .init(revision: revision))
    case .complete(let revision): machine.completed(upTo: revision)
    case .tooSlow:
      stream = .dedicated
      machine.failed(.interrupted("the reader was too slow"))
    case .over: drop(channel)
    }
    return nil
  }

  private func drop(_ ended: any WatchChannel) {
    ended.endpoint.progressOrder.forget()
    channel.take()?.cancel()
  }

  /// In an unstructured task, because the result belongs to the watch and the current reader may be cancelled.
  private func isProgressInOrder(at endpoint: Endpoint) async -> Bool {
    await Task { [caller = scope.caller] in await endpoint.progressOrder.holds(at: endpoint, caller)
    }.value
  }

  private func batch(
    _ delivery: WatchMachine.Delivery?,
    _ header: Etcdserverpb.ResponseHeader?
  ) -> WatchBatch? {
    guard let delivery else { return nil }
    var events: [WatchEvent] = []
    events.reserveCapacity(delivery.events.count)
    for wire in delivery.events { if let event = WatchEvent(wire, scope) { events.append(event) } }
    return WatchBatch(events: events, revision: delivery.revision, header: ResponseHeader(header))
  }
}

extension ClientError {
  fileprivate static let progressIgnored = ClientError(
    .unavailable,
    "the endpoint ignores a watch's progress requests, as etcd's gRPC proxy does; connect to a member",
    outcome: .notDone
  )

  fileprivate init(cancelling response: Etcdserverpb.WatchResponse, at endpoint: Endpoint) {
    self.init(
      reason: response.cancelReason,
      endpoint: endpoint.name,
      compactRevision: response.compactRevision > 0 ? response.compactRevision : nil
    )
    header = ResponseHeader(response.header)
  }
}
