import MartletBase
import MartletMVCC
import MartletProto
import MartletStorage

/// A client that watches a range for the whole run. When its member dies, it continues at another one, from
/// the revision after the last that it saw. It compares what it gets with the oracle's events.
final class WatcherClient {
  private unowned let simulation: Simulation
  private let key: [UInt8]
  private let rangeEnd: [UInt8]
  private let previousPair: Bool
  /// The longest time that a response is on its way.
  let slownessMicroseconds: Int
  /// Whether it stays with a member until it gets an error.
  private let isPatient: Bool

  /// The connection: the life of a member, and the token of the stream there.
  private var member: SimulatedMember?
  private var token: UInt64 = 0
  /// The first revision whose events are still missing; 0 before the watch is created.
  private var next: Int64 = 0
  /// The position of that revision in the oracle's events.
  private var cursor = 0
  private var isCreated = false
  /// The events of the fragments since the last complete response.
  private var fragments: [Mvccpb.Event] = []
  private(set) var received = 0

  init(_ simulation: Simulation) {
    self.simulation = simulation
    if simulation.random.oneIn(3) {
      key = [0]
      rangeEnd = [0]
    } else if simulation.random.oneIn(2) {
      key = simulation.requests.randomKey(&simulation.random)
      rangeEnd = []
    } else {
      key = Array("key-1".utf8)
      rangeEnd = Array("key-6".utf8)
    }
    previousPair = simulation.random.oneIn(4)
    isPatient = simulation.hasLastingDiskFault
    slownessMicroseconds = simulation.random.oneIn(3) ? 400_000 : 5000
    if simulation.random.oneIn(3) { next = Int64(1 + simulation.random.below(20)) }
  }

  // MARK: Connections

  /// Connects to a member if there is no working connection. Otherwise it sometimes requests progress, or
  /// leaves a member that works.
  func step() throws {
    if let member, member.isAlive, !isAbandoned(member) {
      if !isPatient, simulation.random.oneIn(12) {
        disconnect()
      } else if simulation.random.oneIn(3) {
        let token = token
        return try member.input { $0.watches.requestProgress(token) }
      } else {
        return
      }
    }
    disconnect()
    guard let chosen = simulation.randomMember(), chosen.takesWatches, !isAbandoned(chosen) else {
      return
    }
    try connect(to: chosen)
  }

  /// Whether the faults are over and the member has been removed. If such a member does not know of its
  /// removal, it gets no more events, so clients must leave it.
  private func isAbandoned(_ member: SimulatedMember) -> Bool {
    !simulation.isFaulty && simulation.oracle.membership[member.node.id] == nil
  }

  func connect(to chosen: SimulatedMember) throws {
    disconnect()
    member = chosen
    isCreated = false
    fragments = []
    try chosen.input { [self] member in
      guard self.member === member else { return }
      token = member.watches.open(
        self,
        Etcdserverpb.WatchCreateRequest(
          key: key,
          rangeEnd: rangeEnd,
          startRevision: next,
          progressNotify: simulation.random.oneIn(3),
          prevKV: previousPair,
          fragment: simulation.random.oneIn(3)
        )
      )
      simulation.note("watch", member.node, UInt64(next), token)
    }
  }

  private func disconnect() {
    guard let member else { return }
    if member.isAlive { member.watches.close(token) }
    self.member = nil
    token = 0
  }

  func tearDown() { member = nil }

  // MARK: Responses

  /// The member has ended the stream.
  func streamEnded(_ token: UInt64) {
    if token == self.token { disconnect() }
  }

  func receive(_ bytes: [UInt8], _ token: UInt64) throws {
    guard member != nil, token == self.token else { return }
    guard let response = try? Etcdserverpb.WatchResponse(decoding: bytes) else {
      throw Violation(.watchOrder, "a response does not decode")
    }
    let revision = response.header?.revision ?? 0
    if response.created {
      isCreated = true
      seek(next == 0 ? revision + 1 : next)
    }
    // A member that cannot read its store cancels the watch, which continues at another one.
    if response.canceled, member?.store.damage.error != nil { return disconnect() }
    if response.canceled { return try cancelled(response) }
    if !response.events.isEmpty {
      guard isCreated else { throw Violation(.watchStart, "events before the watch is created") }
      fragments += response.events
      if !response.fragment { try receive(exchange(&fragments, with: [])) }
    } else if !response.created {
      try checkProgress(revision)
    }
  }

  /// Continues at `revision` and skips the events before it.
  private func seek(_ revision: Int64) {
    next = revision
    let events = simulation.oracle.events
    while cursor < events.count, events[cursor].main < revision { cursor += 1 }
  }

  private func receive(_ events: [Mvccpb.Event]) throws {
    var index = 0
    while index < events.count {
      let revision = events[index].kv?.modRevision ?? 0
      var end = index
      while end < events.count, events[end].kv?.modRevision == revision { end += 1 }
      try receive(Array(events[index..<end]), of: revision)
      index = end
    }
  }

  /// Checks the events of one revision, which must have arrived together.
  private func receive(_ events: [Mvccpb.Event], of revision: Int64) throws {
    guard revision >= next else {
      throw Violation(.watchOrder, "\(self) gets revision \(revision), expected \(next) or later")
    }
    let expected = takeExpected(through: revision)
    guard expected.first?.main == revision else {
      throw Violation(
        expected.isEmpty ? .watchOrder : .watchLoss,
        "\(self) gets revision \(revision), expected \(expected.first?.main ?? 0)"
      )
    }
    let found = events.sorted { left, right in
      (left.kv?.key ?? []).lexicographicallyPrecedes(right.kv?.key ?? [])
    }
    guard found.count == expected.count,
      zip(found, expected).allSatisfy({ Self.isSame($0, $1) })
    else { throw Violation(.watchLoss, "\(self): wrong events at revision \(revision)") }
    received += found.count
    next = revision + 1
  }

  private static func isSame(_ found: Mvccpb.Event, _ expected: Oracle.Event) -> Bool {
    if let pair = expected.pair { return found.type == .put && found.kv == pair }
    return found.type == .delete && found.kv?.key == expected.key
  }

  /// Takes the expected events of the next revision that has any in the watched range, if it is not above
  /// `revision`.
  private func takeExpected(through revision: Int64) -> [Oracle.Event] {
    let events = simulation.oracle.events
    var expected: [Oracle.Event] = []
    while cursor < events.count, events[cursor].main <= revision {
      let event = events[cursor]
      if let first = expected.first, event.main != first.main { break }
      cursor += 1
      if event.main >= next, Model.range(key, rangeEnd, contains: event.key) {
        expected.append(event)
      }
    }
    return expected
  }

  /// Checks a progress response, which says that everything up to `revision` has been sent.
  private func checkProgress(_ revision: Int64) throws {
    guard isCreated else { return }
    guard takeExpected(through: revision).isEmpty else {
      throw Violation(.progressNotification, "\(self): progress at \(revision) without its events")
    }
    next = max(next, revision + 1)
  }

  private func cancelled(_ response: Etcdserverpb.WatchResponse) throws {
    let compacted = response.compactRevision
    guard compacted > 0 else {
      throw Violation(.watchLoss, "\(self) is cancelled: \(response.cancelReason)")
    }
    guard compacted > next, compacted <= simulation.oracle.model.compacted(key, rangeEnd) else {
      throw Violation(.watchLoss, "\(self), at \(next), is cancelled as of \(compacted)")
    }
    seek(compacted)
    disconnect()
  }

  /// Whether it has received all events so far.
  var isCaughtUp: Bool {
    !simulation.oracle.events[cursor...].contains {
      $0.main >= next && Model.range(key, rangeEnd, contains: $0.key)
    }
  }

  /// Checks at the end that no events are missing.
  func checkEnd() throws {
    let expected = takeExpected(through: .max)
    guard expected.isEmpty else {
      throw Violation(.watchLoss, "\(self) never gets revision \(expected[0].main)")
    }
  }
}

extension WatcherClient: CustomStringConvertible {
  var description: String {
    "a watch of \(String(decoding: key, as: UTF8.self))"
      + (rangeEnd.isEmpty ? "" : "...\(String(decoding: rangeEnd, as: UTF8.self))")
      + (member.map { " at m\($0.node.number)" } ?? "")
  }
}
