import MartletBase
import MartletProto
import MartletRPC
import Synchronization

/// Leases that must be revoked at given wall-clock times. Thread-safe.
final class ExpirationSchedule: Sendable {
  private struct State {
    /// Nanoseconds since 1970, by lease.
    var times: [Int64: Int64] = [:]
    /// No lease is due before this time.
    var next = Int64.max
    /// The number of entries at which those of revoked leases are removed.
    var pruneCount = ExpirationSchedule.pruneCountMin
  }

  private static let pruneCountMin = 1024
  private let state = Mutex(State())
  /// Yields after a lease was added. It has one reader.
  let wakeUps = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  /// No lease is due before this time; nil if none is scheduled.
  var next: Int64? { state.withLock { $0.times.isEmpty ? nil : $0.next } }

  func add(_ lease: Int64, at time: Int64) {
    state.withLock { state in
      state.times[lease] = time
      state.next = min(state.next, time)
    }
    wakeUps.continuation.yield()
  }

  /// The leases that are due at `now`, the earliest first. A lease stays in the schedule for as long as it `exists`, so a
  /// failed revocation is repeated.
  func due(at now: Int64, exists: (Int64) -> Bool) -> [Int64] {
    state.withLock { state in
      if state.times.count >= state.pruneCount {
        state.times = state.times.filter { exists($0.key) }
        state.pruneCount = 2 * state.times.count + Self.pruneCountMin
      }
      guard state.next <= now else { return [] }
      var due: [(lease: Int64, time: Int64)] = []
      for (lease, time) in state.times.filter({ $0.value <= now }) {
        if exists(lease) { due.append((lease, time)) } else { state.times[lease] = nil }
      }
      state.next = state.times.values.min() ?? .max
      return due.sorted { $0.time < $1.time }.map { $0.lease }
    }
  }
}

/// Removes nodes at their stated expiration times when their leases would last longer.
///
/// A lease counts only the time during which one leader was in office, so an election or a restart extends it. Each new
/// leader therefore reads the expiration times from the store. Leases granted later expire on time by themselves, or are
/// scheduled by the member that granted them (`StoreCalls.settle`).
struct NodeExpiry {
  /// The shortest pause between two steps, each of which may visit all scheduled leases.
  private static let interval = Duration.milliseconds(100)
  /// How often the wall clock is read while a lease is scheduled, because it may be set.
  private static let clockNanoseconds: Int64 = 1_000_000_000
  /// The number of keys per read.
  private static let batchSize = 128

  private let calls: StoreCalls
  /// The leases that existed when this member became the leader; nil until it has read them.
  private var inherited: (term: UInt64, schedule: ExpirationSchedule)?

  init(_ calls: StoreCalls) {
    self.calls = calls
  }

  /// Runs until the task is cancelled. It sleeps while nothing is scheduled.
  mutating func run(afterStep: () -> Void) async {
    let wakeUps = calls.expirations.wakeUps
    let leaderChanges: AsyncStream<Void> = calls.host.leaderChanges
    let forwarder = Task {
      for await _ in leaderChanges { wakeUps.continuation.yield() }
    }
    defer { forwarder.cancel() }
    var timer: Task<Void, any Error>?
    defer { timer?.cancel() }
    for await _ in wakeUps.stream {
      timer?.cancel()
      await step()
      afterStep()
      try? await Task.sleep(for: Self.interval)
      guard let pause = pauseUntilWork else { continue }
      timer = Task {
        try await Task.sleep(for: pause)
        wakeUps.continuation.yield()
      }
    }
  }

  /// Nil while nothing is scheduled.
  private var pauseUntilWork: Duration? {
    if inherited == nil, calls.host.leaderID == calls.host.memberID { return .zero }
    let times: [Int64?] = [calls.expirations.next, inherited?.schedule.next]
    guard let next = times.compactMap({ $0 }).min() else { return nil }
    let now: Int64 = SystemTime.wallNanoseconds
    return .nanoseconds(min(max(next, now) - now, Self.clockNanoseconds))
  }

  private mutating func step() async {
    let host = calls.host
    let term = host.raftPosition.term
    if host.leaderID != host.memberID {
      inherited = nil
    } else if inherited?.term != term {
      inherited = await readSchedule().map { (term, $0) }
    }
    await revokeDue(of: calls.expirations)
    if let inherited { await revokeDue(of: inherited.schedule) }
  }

  /// Returns nil when the store could not be read.
  private func readSchedule() async -> ExpirationSchedule? {
    guard await calls.host.waitUntilUpToDate() else { return nil }
    let schedule = ExpirationSchedule()
    guard calls.host.leaseCount > 0 else { return schedule }
    let span = calls.layout.subtree(of: .root)
    var request = Etcdserverpb.RangeRequest(
      key: span.key,
      rangeEnd: span.end,
      limit: Int64(Self.batchSize),
      serializable: true
    )
    while !Task.isCancelled {
      do throws(RPCError) {
        guard let last = try await read(request, into: schedule) else { return schedule }
        request.key = last + [0]
      } catch {
        return nil
      }
    }
    return nil
  }

  /// Reads a page in pieces, because its values may not fit into memory together. Returns its last key; nil if it is empty.
  private func read(
    _ page: Etcdserverpb.RangeRequest,
    into schedule: ExpirationSchedule
  ) async throws(RPCError) -> [UInt8]? {
    var last: [UInt8]?
    let responses = try await KVClient(calls.client).rangeStream(page)
    var iterator = responses.makeAsyncIterator()
    while let response = try await iterator.next(isolation: nil) {
      for pair in response.rangeResponse?.kvs ?? [] {
        last = pair.key
        guard pair.lease != 0 else { continue }
        let record = NodeRecord(decoding: pair.value)
        if record.ownsLease, record.expiration != 0 {
          schedule.add(pair.lease, at: record.expiration)
        }
      }
    }
    return last
  }

  private func revokeDue(of schedule: ExpirationSchedule) async {
    let now: Int64 = SystemTime.wallNanoseconds
    await calls.revokeLeases(schedule.due(at: now) { calls.host.hasLease($0) })
  }
}
