import Logging
import MartletAuth
import MartletBase
import MartletConfiguration
import MartletMVCC
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads
import MartletWatch
import NIOCore

/// The Watch service of one event loop: turns calls into streams of the loop's `WatchHub`, delivers events to
/// the hub, and has the reader pool make the scans and the pieces of large revisions that it needs.
///
/// Confined to its event loop; `Sendable` only so that other threads can hand it back to that loop.
final class EventWatchService: WatchService, @unchecked Sendable {
  let clientWatches: ClientWatchTable
  private let loop: RequestLoop
  private let hub: WatchHub
  private let output: WatchCallOutput
  private let feed: WatchFeed
  private let statistics: WatchStatistics
  private var streams: [CallID: WatchStream] = [:]
  /// The users of the streams' tokens, which may expire while their watches continue.
  private var holders: [CallID: AuthInfo] = [:]
  /// The counts that `statistics` already contains.
  private var reportedCounts = WatchCounts()
  private var reportedBytes: Int = 0

  init(loop: RequestLoop) {
    self.loop = loop
    statistics = loop.shared.watchStatistics
    feed = loop.watchFeed
    clientWatches = ClientWatchTable(loop.calls.interceptors)
    output = WatchCallOutput(loop: loop)
    var limits = WatchLimits(memory: loop.shared.settings.memory)
    limits.fragmentBytesMax = loop.shared.settings.requestBytesMax
    hub = WatchHub(
      store: loop.shared.store,
      output: output,
      limits: limits,
      seed: UInt64.random(in: 0 ... .max)
    )
    hub.observer = clientWatches
    output.becameWritable = { [weak self] id in self?.becameWritable(id) }
  }

  /// Begins to send progress notifications to idle watches. Call it once, on the event loop.
  func start() {
    let interval = loop.shared.settings.watchProgressNotifyInterval
    let pause = TimeAmount.nanoseconds(
      max(Self.notifyPauseMin, Int64(interval.wholeNanoseconds) / Int64(WatchHub.phaseCount))
    )
    loop.calls.repeatTask(every: pause) { [weak self] in
      guard let self, self.hub.isActive else { return }
      self.hub.notifyIdle()
      self.workDone()
    }
  }

  /// The shortest time between two checks of idle watches, in nanoseconds.
  private static let notifyPauseMin: Int64 = 1_000_000

  // MARK: Calls

  func watchStarted(_ call: ServerCall) {
    loop.eventLoop.assertInEventLoop()
    guard !loop.shared.local.isStopping else { return call.finish(RPCStatus(.serverStopped)) }
    guard !loop.readinessGuard.rejectsWatch(call) else { return call.sendElsewhere() }
    if !hub.isActive { feed.want(true) }
    streams[call.id] = hub.openStream(call.id.rawValue)
    // Otherwise the headers would come with the first response, and a client that waits for them before it
    // creates a watch would wait in vain.
    call.sendHeaders()
    tellStatistics()
  }

  func watch(_ request: IncomingMessage<Etcdserverpb.WatchRequest.View>, _ call: ServerCall) {
    guard let stream = streams[call.id] else { return }
    switch request.view.requestUnion {
    case .createRequest(let create):
      let demand = WatchDemand(create)
      do throws(RPCStatus) {
        if let refusal = refusal(demand, call) { throw RPCStatus(refusal) }
        if holders[call.id] == nil { holders[call.id] = loop.callers.tokenHolder(of: call) }
        hub.otherWatchBytes = statistics.watchBytes - reportedBytes
        clientWatches.add(try call.admitWatch()) { hub.create(demand, on: stream) }
      } catch {
        call.noteFailure(error)
        hub.refuse(.other(Self.reason(error)), on: stream)
      }
    case .cancelRequest(let cancel):
      hub.cancel(cancel.watchID, on: stream)
    case .progressRequest:
      hub.requestProgress(on: stream)
    case nil:
      break
    }
    work()
  }

  /// Why the call's user may not read the keys that a watch asks for; nil when the watch is admitted.
  private func refusal(_ demand: WatchDemand, _ call: ServerCall) -> RequestError? {
    loop.readRefusal(call, demand.key, demand.rangeEnd)
  }

  /// Cancels the watches whose keys their users may no longer read.
  func reviewAccess() {
    for (id, stream) in streams where stream.watchCount > 0 {
      guard let call = loop.calls.call(id) else { continue }
      do throws(RequestError) {
        let access = try loop.callers.continuedAccess(of: call, holder: holders[id])
        guard let access, !access.isRoot else { continue }
        hub.cancelWatches(on: stream, reason: Self.deniedReason) { access.permitsReading($0, $1) }
      } catch {
        hub.cancelWatches(on: stream, reason: Self.reason(RPCStatus(error))) { _, _ in false }
      }
    }
    work()
  }

  private static let deniedReason = reason(RPCStatus(RequestError.permissionDenied))

  /// An error in the form that gRPC for Go prints. Clients compare it with their own text of the error to see
  /// whether a new token would help.
  private static func reason(_ status: RPCStatus) -> String {
    "rpc error: code = \(status.code.name) desc = \(status.message)"
  }

  /// The client has half-closed the stream. Its watches continue until it ends the call, as in
  /// etcd.
  func watchEnded(_ call: ServerCall) {}

  func callCancelled(_ call: ServerCall) {
    close(call.id)
    tellStatistics()
  }

  private func close(_ id: CallID) {
    loop.eventLoop.assertInEventLoop()
    guard let stream = streams.removeValue(forKey: id) else { return }
    holders[id] = nil
    hub.closeStream(stream)
    if !hub.isActive { feed.want(false) }
  }

  /// Has `finish` end the selected calls. The caller must flush.
  func endAll(where isSelected: (ServerCall) -> Bool, _ finish: (ServerCall) -> Void) {
    for id in streams.keys.sorted(by: { $0.rawValue < $1.rawValue }) {
      if let call = loop.calls.call(id) {
        guard isSelected(call) else { continue }
        finish(call)
      }
      close(id)
    }
    tellStatistics()
  }

  // MARK: Events

  /// Processes a block of events that came from the replica.
  func deliver(_ block: EventBlock) {
    hub.deliver(block)
    workDone()
  }

  /// Called when blocks of events were left out: the hub reads the store instead.
  func markGap() {
    hub.markGap()
    workDone()
  }

  private func becameWritable(_ id: CallID) {
    guard let stream = streams[id] else { return }
    hub.becameWritable(stream)
    workDone()
  }

  /// Must follow every call of the hub that is not made while a client's message is processed: after those
  /// the loop flushes by itself.
  private func workDone() {
    work()
    loop.calls.flush()
  }

  private func work() {
    loop.eventLoop.assertInEventLoop()
    if let scan = hub.nextWork() { submit(scan) }
    while let transfer = hub.nextTransfer() { submit(transfer) }
    tellStatistics()
  }

  private func submit(_ scan: EventScan) {
    let store = loop.shared.store
    let hasFailedRead = hub.hasFailedRead
    let submitted = loop.shared.readers.submitShort { [loop] reader in
      let outcome = store.run(scan, reader: reader)
      let finish: @Sendable () -> Void = {
        self.hub.finish(outcome)
        self.workDone()
      }
      let isUnreadable = if case .failed(.unreadable) = outcome { true } else { hasFailedRead }
      if isUnreadable {
        loop.eventLoop.scheduleTask(in: Self.unreadablePause, finish)
      } else {
        loop.eventLoop.execute(finish)
      }
    }
    if !submitted { hub.abandonScan() }
  }

  /// The pool refuses only when the member stops, which ends all streams.
  private func submit(_ transfer: RevisionTransfer) {
    loop.shared.readers.submitShort(waitsForDisk: transfer.readsPreviousPairs) { [loop] reader in
      let outcome: EventPieces.Outcome = transfer.run(reader: reader)
      let finish: @Sendable () -> Void = { self.finish(transfer, outcome) }
      if case .failed(.unreadable) = outcome {
        loop.eventLoop.scheduleTask(in: Self.unreadablePause, finish)
      } else {
        loop.eventLoop.execute(finish)
      }
    }
  }

  private func finish(_ transfer: RevisionTransfer, _ outcome: EventPieces.Outcome) {
    if case .oversized = outcome {
      output.warn(
        "cancelled a watch because the events of one revision do not fit into a message",
        transfer.token,
        ["revision": .stringConvertible(transfer.revision)]
      )
    }
    hub.finish(transfer, outcome)
    workDone()
  }

  /// How long to wait before a read is repeated that failed because the store could not be read.
  private static let unreadablePause = TimeAmount.milliseconds(100)

  private func tellStatistics() {
    let bytes: Int = hub.watchBytes
    statistics.addWatchBytes(bytes - reportedBytes)
    reportedBytes = bytes
    guard hub.counts != reportedCounts else { return }
    if hub.counts.streams != reportedCounts.streams {
      output.divideBudget(among: hub.counts.streams)
      hub.limitResponses(toBytes: output.shareBytes)
    }
    statistics.add(hub.counts, since: reportedCounts)
    reportedCounts = hub.counts
  }
}

extension WatchDemand {
  /// The watch that a create request asks for. An empty key means the smallest one, as in etcd.
  init(_ request: Etcdserverpb.WatchCreateRequest.View) {
    self.init(
      key: request.key.isEmpty ? Self.smallestKey : request.key,
      rangeEnd: request.rangeEnd
    )
    startRevision = request.startRevision
    watchID = request.watchID
    for filter in request.filters {
      if filter == .noput { noPut = true }
      if filter == .nodelete { noDelete = true }
    }
    previousPair = request.prevKV
    fragment = request.fragment
    progressNotify = request.progressNotify
  }

  private nonisolated(unsafe) static let smallestKey: UnsafeRawBufferPointer = {
    let byte = UnsafeMutableRawBufferPointer.allocate(byteCount: 1, alignment: 1)
    byte[0] = 0
    return UnsafeRawBufferPointer(byte)
  }()
}
