import MartletBase
import MartletMVCC
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletThreads
import NIOCore

/// Counts the requests and watches of one event loop by client, user, prefix and method.
///
/// Confined to its event loop; `Sendable` only so that other threads can hand it back to that loop.
final class LoadAccountant: RequestInterceptor, @unchecked Sendable {
  /// The load since `start`.
  private struct Period {
    let clients: LoadSketch
    let users: LoadSketch
    let prefixes: LoadSketch
    let methods: LoadSketch
    var total = LoadCounts()
    var start = MonotonicTime.now

    init(seed: UInt64) {
      clients = LoadSketch(.address, seed: seed)
      users = LoadSketch(.flat, seed: seed)
      prefixes = LoadSketch(.key, seed: seed)
      methods = LoadSketch(.flat, seed: seed)
    }

    var sketches: [LoadSketch] { [clients, users, prefixes, methods] }

    subscript(dimension: Martletpb.TopRequest.Dimension) -> LoadSketch {
      sketches[Int(dimension.rawValue)]
    }
  }

  /// Consecutive requests with the same connection, user and method. They enter those three sketches as one sum.
  private struct Run: ~Copyable {
    var client: ClientAddress?
    var user = ByteWriter(capacity: 24)
    var method: Unmanaged<RequestMethod>?
    var counts = LoadCounts()
  }

  /// A report covers the current period and the complete ones, which is 1.5 to 2.25 s.
  private static let periodLength = TimeAmount.milliseconds(750)
  private static let completePeriods = 2

  let eventLoop: any EventLoop
  let slowRequests: SlowRequestList
  /// Called before a period ends or is read, so that pending watch events are reported in it.
  var flushEvents: () -> Void = {}

  private let seed = UInt64.random(in: 0 ... .max)
  @exclusivity(unchecked) private var current: Period
  @exclusivity(unchecked) private var run = Run()
  /// The oldest first.
  private var complete: [Period] = []
  /// The number of open watches in each deepest group, for each dimension.
  private var watchers: [[[UInt8]: Int]] = Array(repeating: [:], count: 4)
  private static let groupings: [LoadGrouping] = [.address, .flat, .key, .flat]

  init(eventLoop: any EventLoop, slowNanoseconds: UInt64) {
    self.eventLoop = eventLoop
    slowRequests = SlowRequestList(thresholdNanoseconds: slowNanoseconds)
    current = Period(seed: seed)
  }

  deinit {
    for sketch in (complete + [current]).flatMap(\.sketches) { sketch.deallocate() }
  }

  func start(on calls: RPCServerLoop) {
    calls.repeatTask(every: Self.periodLength) { [weak self] in self?.beginPeriod() }
  }

  private func beginPeriod() {
    flushEvents()
    endRun()
    complete.append(current)
    current = complete.count > Self.completePeriods ? complete.removeFirst() : Period(seed: seed)
    for sketch in current.sketches { sketch.removeAll() }
    current.total = LoadCounts()
    current.start = .now
  }

  // MARK: Counting

  func ended(_ request: ClientRequest) {
    var counts = LoadCounts(requests: 1, bytesIn: request.bytesIn, bytesOut: request.bytesOut)
    if request.kind == .write || request.kind == .delete { counts.writes = 1 }
    if request.code != .ok { counts.errors = 1 }
    let isLongLived = request.unretainedMethod._withUnsafeGuaranteedRef { $0.isLongLived }
    if !isLongLived, request.kind != .watch, !request.isRejected {
      counts.nanoseconds = Int(truncatingIfNeeded: request.nanoseconds)
      if request.nanoseconds >= slowRequests.thresholdNanoseconds { slowRequests.add(request) }
    }
    if !continuesRun(request) { beginRun(with: request) }
    run.counts.add(counts)
    current.prefixes.add(counts, to: request.key)
  }

  @inline(__always)
  private func continuesRun(_ request: ClientRequest) -> Bool {
    request.client === run.client && request.unretainedMethod.toOpaque() == run.method?.toOpaque()
      && request.user.count == run.user.count
      && (request.user.isEmpty || compareKeys(request.user, run.user.bytes) == 0)
  }

  @inline(never)
  private func beginRun(with request: ClientRequest) {
    endRun()
    run.client = request.client
    run.method = request.unretainedMethod
    run.user.removeAll()
    run.user.append(request.user)
  }

  private func endRun() {
    guard run.counts.requests > 0, let client = run.client, let method = run.method else { return }
    add(run.counts, client.bytes, run.user.bytes, method.takeUnretainedValue())
    run.counts = LoadCounts()
  }

  /// Counts in every dimension but the prefixes.
  private func add(
    _ counts: LoadCounts,
    _ address: UnsafeRawBufferPointer,
    _ user: UnsafeRawBufferPointer,
    _ method: RequestMethod
  ) {
    current.total.add(counts)
    current.clients.add(counts, to: address)
    current.users.add(counts, to: user)
    method.nameBytes.withUnsafeBytes { current.methods.add(counts, to: $0) }
  }

  func watchSent(_ watch: ClientWatch, events: Int, bytes: Int) {
    let counts = LoadCounts(bytesOut: bytes, events: events)
    watch.address.withUnsafeBytes { address in
      watch.user.withUnsafeBytes { add(counts, address, $0, watch.method) }
    }
    watch.key.withUnsafeBytes { current.prefixes.add(counts, to: $0) }
  }

  func watchOpened(_ watch: ClientWatch) { count(watch, 1) }

  func watchClosed(_ watch: ClientWatch) { count(watch, -1) }

  private func count(_ watch: ClientWatch, _ change: Int) {
    func count(_ name: [UInt8], _ dimension: Martletpb.TopRequest.Dimension) {
      let index = Int(dimension.rawValue)
      let number = (watchers[index][name] ?? 0) + change
      watchers[index][name] = number > 0 ? number : nil
      if watchers[index].isEmpty { watchers[index] = [:] }
    }
    count(watch.address, .client)
    count(watch.user, .user)
    count(Array(LoadGrouping.key.deepestGroup(of: watch.key)), .prefix)
    count(watch.method.nameBytes, .method)
  }

  // MARK: Reports

  /// All sources that this event loop knows, in no order.
  func top(_ query: LoadQuery) -> Martletpb.TopResponse {
    eventLoop.assertInEventLoop()
    flushEvents()
    endRun()
    let periods = complete + [current]
    var total = LoadCounts()
    for period in periods { total.add(period.total) }
    // The sketch bounds the size of the response.
    let open = LoadSketch(Self.groupings[Int(query.by.rawValue)], seed: seed)
    defer { open.deallocate() }
    for (name, count) in watchers[Int(query.by.rawValue)] {
      name.withUnsafeBytes { open.add(LoadCounts(watchers: count), to: $0) }
      total.watchers += count
    }
    var sources: [[UInt8]: LoadCounts] = [:]
    var uncounted = LoadCounts()
    for sketch in periods.map({ $0[query.by] }) + [open] {
      sketch.forEach(depth: query.depth) { sources[Array($0), default: LoadCounts()].add($1) }
      uncounted.requests += sketch.uncountedRequests(depth: query.depth)
    }
    let window = MonotonicTime.now.nanoseconds(since: periods[0].start)
    var totalRow = Martletpb.LoadRow(name: [], total, nanoseconds: window)
    totalRow.requestsError = Martletpb.LoadRow(name: [], uncounted, nanoseconds: window).requests
    return Martletpb.TopResponse(
      rows: sources.map { Martletpb.LoadRow(name: $0.key, $0.value, nanoseconds: window) },
      total: totalRow,
      windowMilliseconds: Int64(window / 1_000_000)
    )
  }
}
