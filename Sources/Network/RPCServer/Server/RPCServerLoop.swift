import MartletBase
import MartletHTTP2
import MartletProto
package import MartletRPC
import MartletSockets
package import NIOCore

/// An open connection, of whatever protocol, which a server has to close when it stops.
protocol DrainableConnection: AnyObject {
  /// Starts nothing new, finishes what is running, then closes.
  func drain()
  func closeNow()
  /// About how much memory its requests and responses take, in bytes.
  var heldBytes: Int { get }
  var use: ConnectionUse { get }
}

/// The gRPC server of one event loop: the services, and the running calls of all connections that
/// live on the loop.
///
/// Confined to its event loop: every member but the initialiser must be used there. Avoid weak references to a loop or a
/// connection: the first one makes every later retain and release of the object four times as expensive.
package final class RPCServerLoop: @unchecked Sendable {
  // Sendable so that a reference can be passed to the event loop; the state is used only there. Properties
  // that every call uses are not checked for overlapping accesses at run time: each access ends before other
  // code runs.

  /// A method: its service, its number there, and its description.
  struct Method {
    var service: ServiceBox
    var number: Int
    var info: MethodInfo
  }

  package let eventLoop: any EventLoop
  let taskExecutor: EventLoopTaskExecutor
  package let configuration: RPCServerConfiguration
  let http2Configuration: HTTP2Configuration

  @exclusivity(unchecked) var slots: ContiguousArray<CallSlot> = []
  @exclusivity(unchecked) var freeSlots: ContiguousArray<Int32> = []
  @exclusivity(unchecked) var methods: ContiguousArray<Method> = []
  @exclusivity(unchecked) var paths = PathTable()
  var serviceNames: Set<String> = []
  /// Reports clients that are cut off because of what they do. Set before there are any connections.
  var cutOffs: RefusalReport?
  @exclusivity(unchecked) var tally = CallTally()
  @exclusivity(unchecked) var clientVersions = ClientVersions()
  @exclusivity(unchecked) var observation = CallObservation()
  package let interceptors = InterceptorChain()
  /// The methods as interceptors see them; empty unless `interceptCalls` was called.
  @exclusivity(unchecked) var requestMethods: ContiguousArray<RequestMethod> = []
  /// The durations of calls by method; empty unless `observation.measuresLatency`.
  var latencies: ContiguousArray<BucketHistogram> = []
  /// The statistics of calls by method; empty unless `observation.measuresRequests`.
  @exclusivity(unchecked) var requests: ContiguousArray<RequestStatistics> = []
  /// All open connections, whatever their protocol.
  private(set) var connections: [ObjectIdentifier: any DrainableConnection] = [:]
  /// The connections that are closing so that others can be accepted, with the timers that end their grace periods.
  var evicted: [ObjectIdentifier: Scheduled<Void>] = [:]
  private(set) var isDraining = false
  /// Whether the process may make calls to itself. It still may during a drain, because calls of connections depend on
  /// them.
  var takesLocalCalls = true
  private var drained: EventLoopPromise<Void>?
  /// Connections written to since the last `flush`.
  @exclusivity(unchecked) var dirtyConnections: ContiguousArray<ServerConnection> = []
  /// The slot whose message the dispatcher is reading, or -1. The slot's buffer must be kept meanwhile.
  @exclusivity(unchecked) var deliveringSlot = -1

  /// Bytes of unfinished messages held for all connections.
  @exclusivity(unchecked) var partialBytes = 0
  /// The connections that were closed for lack of memory.
  package internal(set) var closedForMemory: Int = 0
  /// By channel; empty without a `MemoryGuard`.
  var meters: [ObjectIdentifier: ConnectionMeter] = [:]
  @exclusivity(unchecked) var bytesUntilMeasurement = 0
  /// See `isShortOfMemory`.
  @exclusivity(unchecked) var awaitsRelief = false
  @exclusivity(unchecked) var awaitsTasks = false

  let arena = Arena()
  let gzip = Gzip()
  @exclusivity(unchecked) var inflated = ByteWriter()

  @exclusivity(unchecked) var wheel: DeadlineWheel
  @exclusivity(unchecked) var armedWake: UInt64 = .max
  var wakeTask: Scheduled<Void>?
  var sweepTask: RepeatedTask?
  private var serviceTimers: [RepeatedTask] = []
  /// The time at which the current read turn began, 0 outside of turns.
  @exclusivity(unchecked) var turnTime: UInt64 = 0
  /// The time at which the current batch of answers began, 0 outside of batches.
  @exclusivity(unchecked) var batchTime: UInt64 = 0

  /// A loop without services.
  package init(eventLoop: any EventLoop, configuration: RPCServerConfiguration) {
    self.eventLoop = eventLoop
    taskExecutor = EventLoopTaskExecutor(eventLoop)
    self.configuration = configuration
    http2Configuration = configuration.http2
    wheel = DeadlineWheel(now: NIODeadline.now().uptimeNanoseconds)
    configuration.memoryGuard?.add(self)
  }

  /// Decides whether a call may begin. `method` is the method's index among those that `makeFilter` got.
  package typealias CallFilter = (_ method: Int, _ call: ServerCall) -> CallAdmission
  @exclusivity(unchecked) private(set) var filter: CallFilter?
  /// Calls about which the gate has not decided yet.
  var undecided: [CallID] = []
  /// The memory that their messages take, in bytes.
  var undecidedBytes = 0

  /// Sets the gate, which decides about each call before a service hears of it; the call's metadata and peer
  /// are known by then. `makeFilter` gets all methods, in the order of their numbers. No service can be
  /// registered after this.
  package func guardCalls(by makeFilter: (_ methods: [MethodInfo]) -> CallFilter) {
    eventLoop.assertInEventLoop()
    filter = makeFilter(methods.map(\.info))
  }

  /// Adds a service. Its paths must be new, and `guardCalls` must not have been called.
  package func register<Dispatcher: ServiceDispatcher>(_ dispatcher: Dispatcher) {
    eventLoop.assertInEventLoop()
    precondition(filter == nil, "\(Dispatcher.self) is registered behind the gate's back")
    let box = DispatcherBox(dispatcher)
    for (number, info) in Dispatcher.methods.enumerated() {
      paths.insert(info.path, method: methods.count)
      methods.append(Method(service: box, number: number, info: info))
      if let name = info.path.dropFirst().split(separator: "/").first {
        serviceNames.insert(String(name))
      }
    }
    tally.grow(methodCount: methods.count)
    growMeasurements()
  }

  /// Runs a service's periodic work on the event loop until `removeServices`.
  package func repeatTask(every interval: TimeAmount, _ body: @escaping @Sendable () -> Void) {
    eventLoop.assertInEventLoop()
    serviceTimers.append(
      eventLoop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in body() }
    )
  }

  /// Releases the services, which refer to this loop, so that both can be freed. Only after `RPCServer.drain`.
  /// Tasks that arrive later find no calls.
  package func removeServices() {
    eventLoop.assertInEventLoop()
    for timer in exchange(&serviceTimers, with: []) { timer.cancel() }
    stopTimers()
    configuration.memoryGuard?.remove(self)
    methods = []
    latencies = []
    requests = []
    filter = nil
    interceptors.removeAll()
    slots = []
    freeSlots = []
    dirtyConnections = []
    observation = CallObservation()
  }

  /// The names of the registered services, sorted.
  package var services: [String] { serviceNames.sorted() }

  /// The running call with this id, or nil when it has ended.
  package func call(_ id: CallID) -> ServerCall? {
    runningSlot(id) == nil ? nil : ServerCall(loop: self, id: id)
  }

  /// Sends out, without waiting for the loop's next turn, what was written since the last call.
  /// For the end of a batch of answers that another thread handed over.
  package func flush() {
    eventLoop.assertInEventLoop()
    batchTime = 0
    for connection in dirtyConnections { connection.http2?.flushNow() }
    // The flags are cleared only now: what was written to a connection meanwhile is sent without another
    // `flush`.
    for connection in dirtyConnections { connection.isDirty = false }
    dirtyConnections.removeAll(keepingCapacity: true)
  }

  /// How many messages clients have sent to this loop.
  package var messagesReceived: UInt64 { tally.messagesReceived }

  /// A copy of the loop's counters.
  package var counters: RPCCounters {
    eventLoop.assertInEventLoop()
    var result = RPCCounters()
    result.methods = methods.indices.map { tally.counters(of: $0, methods[$0].info) }
    for (method, latency) in latencies.enumerated() { result.methods[method].latency = latency }
    addRequests(to: &result)
    result.clients = clientVersions.counters
    result.bytesReceived = tally.bytesReceived
    result.bytesSent = tally.bytesSent
    result.connections = connections.count
    result.calls = slots.count - freeSlots.count
    return result
  }

  /// The time in nanoseconds; read once per read turn.
  func now() -> UInt64 {
    turnTime != 0 ? turnTime : clock()
  }

  /// The time in nanoseconds; read once per read turn or batch of responses.
  var cachedTime: UInt64 { turnTime != 0 ? turnTime : batchTime != 0 ? batchTime : clock() }

  func clock() -> UInt64 { NIODeadline.now().uptimeNanoseconds }

  /// Marks that a read turn is in progress, during which the clock is read only once.
  func enterTurn() {
    if turnTime == 0 { turnTime = NIODeadline.now().uptimeNanoseconds }
  }
}

// Connections.
extension RPCServerLoop {
  /// Keeps the connection in the table until it leaves or its channel is closed. (A channel that is
  /// closed before it was registered never becomes inactive, so the handlers do not hear of it.)
  func enter(_ connection: any DrainableConnection, _ channel: any Channel) {
    eventLoop.assertInEventLoop()
    channel.closeFuture.assumeIsolated().whenComplete { _ in self.leave(connection) }
    connections[ObjectIdentifier(connection)] = connection
    meters[ObjectIdentifier(channel)]?.connection = connection
    startSweep()
    if isDraining { connection.drain() }
  }

  func leave(_ connection: any DrainableConnection) {
    connections[ObjectIdentifier(connection)] = nil
    evicted.removeValue(forKey: ObjectIdentifier(connection))?.cancel()
    guard isDraining, connections.isEmpty else { return }
    drained?.succeed()
    drained = nil
  }

  /// Lets running calls end, for at most `timeout`, then closes all connections. The future succeeds when the
  /// last is closed. A second call can only shorten the time.
  package func drain(timeout: TimeAmount) -> EventLoopFuture<Void> {
    eventLoop.assertInEventLoop()
    guard !connections.isEmpty else {
      isDraining = true
      stopTimers()
      return eventLoop.makeSucceededVoidFuture()
    }
    let promise = drained ?? eventLoop.makePromise(of: Void.self)
    drained = promise
    if !isDraining {
      isDraining = true
      for connection in connections.values { connection.drain() }
    }
    let close = eventLoop.scheduleTask(in: timeout) {
      for connection in self.connections.values { connection.closeNow() }
    }
    promise.futureResult.assumeIsolated().whenComplete { _ in
      close.cancel()
      self.stopTimers()
    }
    return promise.futureResult
  }
}

// Slots.
extension RPCServerLoop {
  /// The slot of a call that can still be answered.
  func runningSlot(_ id: CallID) -> CallSlot? {
    eventLoop.assertInEventLoop()
    let index = id.slot
    guard index < slots.count else { return nil }
    let slot = slots[index]
    return slot.generation == id.generation && slot.phase == .call ? slot : nil
  }

  /// The slot that `id` names, running or about to end.
  func knownSlot(_ id: CallID) -> CallSlot? {
    eventLoop.assertInEventLoop()
    let index = id.slot
    guard index < slots.count else { return nil }
    let slot = slots[index]
    return slot.generation == id.generation && slot.phase != .free ? slot : nil
  }

  /// A slot for a stream that begins, or for a call without one; nil when all are in use.
  func openSlot(_ connection: ServerConnection? = nil, _ stream: HTTP2Stream? = nil) -> CallSlot? {
    eventLoop.assertInEventLoop()
    let slot: CallSlot
    if let free = freeSlots.popLast() {
      slot = slots[Int(free)]
    } else {
      guard slots.count < CallID.slotsMax else { return nil }
      slot = CallSlot(index: slots.count)
      slots.append(slot)
      noteTraffic(bytes: HTTP2Connection.streamBytes)
    }
    if !requestMethods.isEmpty { slot.request.prefetch() }
    slot.open(connection, stream, now: now())
    stream?.tag = slot.index + 1
    return slot
  }

  /// Ends the slot's use. Its stream, if it lives on, is ignored from now on.
  func closeSlot(_ slot: CallSlot) {
    if let connection = slot.connection, let stream = slot.stream {
      stream.tag = ServerConnection.endedTag
      let held = slot.reader.heldBytes + slot.countedBytes
      if held > 0 { connection.partialBytes -= held }
      if slot.heldCreditBytes > 0 { connection.http2?.consume(stream, slot.heldCreditBytes) }
      if let request = slot.http, request.unreadBytes > 0 {
        connection.http2?.consume(stream, request.unreadBytes)
        request.unreadBytes = 0
      }
    }
    if slot.deadline != .max { wheel.remove(slot.index) }
    if slot.index != deliveringSlot { slot.reader.reset() }
    slot.close()
    freeSlots.append(Int32(slot.index))
  }
}
