import MartletBase
import MartletInternalProto
import MartletLease
import MartletLog
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

/// The expected state of the cluster. The oracle applies each entry that members apply, in order and only
/// once, to a store that is never flushed and to the model. The first member that applies an entry determines
/// what the entry is; all others must agree.
final class Oracle {
  enum Outcome: Hashable {
    /// A response whose header holds the revision only.
    case message([UInt8])
    case failure(RequestError)
  }

  /// The outcome of an applied request.
  struct AppliedCall {
    var index: UInt64
    var outcome: Outcome
    /// The store's revision afterwards.
    var revision: Int64
  }

  /// One change of a key.
  struct Event {
    var main: Int64
    var key: [UInt8]
    /// Nil for a delete.
    var pair: Mvccpb.KeyValue?
  }

  /// The hash of the state after each entry, by index; at 0, that of an empty store.
  private(set) var hashes: [UInt32]
  private(set) var revisions: [Int64] = [1]
  private(set) var leaseCounts: [Int] = [0]
  private(set) var model = Model()
  /// The outcomes of all requests applied so far, by call.
  private(set) var outcomes: [UInt64: AppliedCall] = [:]
  /// All changes of keys, in the order of their revisions.
  private(set) var events: [Event] = []
  /// The expired leases, each with the end of its promised time, the time at which a member first applied the
  /// expiry, the store's revision after that, and the entry.
  private(set) var expiries:
    [(lease: Int64, after: UInt64, at: UInt64, revision: Int64, index: UInt64)] = []
  private(set) var origins = OriginModel()
  private(set) var limits = LimitModel()
  /// The first violation that was found in an entry.
  private(set) var failure: Violation?
  let store: Store
  /// The time until which each lease was promised to live, in true time.
  private(set) var promises: [Int64: UInt64] = [:]
  /// True time, in nanoseconds.
  var now: UInt64 = 0
  /// How much faster than true time a clock may run, in parts per thousand.
  let skewPerMilleMax: UInt64
  private let leases = LeaseRegistry()
  private let arena = Arena()
  /// The log entries as the first member applied them, by index.
  private var entries = [Entry(term: .zero, index: .zero, payload: .empty)]
  private var refused: Set<UInt64> = []
  /// The calls that are streams, which may have any number of entries.
  var streams: Set<UInt64> = []
  private var settingChanges: [(index: LogIndex, request: Martletpb.SetSettingRequest)] = []
  private var newestFence: Int64 = 0
  /// The memberships, each with the entry from which it is in force. The founding one is the first.
  var memberships: [KnownMembership]
  /// The hashes of members' whole states, by applied index.
  var fullHashes: [Variant: [UInt64: UInt64]] = [:]
  /// The members for which the CORRUPT alarm is raised, and when one was last disarmed.
  private(set) var corrupt: Set<UInt64> = []
  private(set) var lastDisarmed: UInt64 = 0
  /// When the first entry of the newest term was applied.
  private(set) var termBegin: UInt64 = 0

  init(founding table: MemberTable, skewPerMilleMax: UInt64) throws {
    self.skewPerMilleMax = skewPerMilleMax
    memberships = [KnownMembership(index: 0, model: MembershipModel(founding: table))]
    store = try Store(storage: TieredStorage(over: MemoryStorage()), leases: leases)
    hashes = [store.stateHash]
  }

  var applied: UInt64 { UInt64(hashes.count - 1) }

  func settings(at index: LogIndex) -> [String: String] {
    settingChanges.filter { $0.index <= index }.reduce(into: [:]) {
      $0[$1.request.name] = $1.request.value.isEmpty ? nil : $1.request.value
    }
  }

  func hasCommitted(_ entry: Entry) -> Bool {
    entry.index.rawValue <= applied && entries[Int(entry.index.rawValue)] == entry
  }

  /// The pairs that existed after an entry, ordered by key; nil if it is not committed.
  func pairs(at index: LogIndex) -> [Mvccpb.KeyValue]? {
    guard index.rawValue <= applied else { return nil }
    var pairs: [[UInt8]: Mvccpb.KeyValue] = [:]
    for event in events where event.main <= revisions[Int(index.rawValue)] {
      pairs[event.key] = event.pair
    }
    return pairs.values.sorted { $0.key.lexicographicallyPrecedes($1.key) }
  }

  /// Records that the request of a call was refused before it was in the log. It must never be applied.
  func noteRefused(_ call: UInt64) throws(Violation) {
    if outcomes[call] != nil { throw Violation(.refusal, "call \(call) is applied and refused") }
    refused.insert(call)
  }

  /// Whether a call is known to have been applied, or known never to be applied.
  func isDecided(_ call: UInt64) -> Bool { outcomes[call] != nil || refused.contains(call) }

  /// Checks an entry that a member is about to apply, and applies it if it is new.
  func note(_ entry: Entry) {
    guard failure == nil else { return }
    do throws(Violation) {
      try check(entry)
    } catch {
      failure = error
    }
  }

  private func check(_ entry: Entry) throws(Violation) {
    let index = entry.index.rawValue
    if index <= applied {
      guard entries[Int(index)] == entry else {
        throw Violation(
          .committedEntry,
          "entry \(index) of term \(entry.term) was applied as one of term "
            + "\(entries[Int(index)].term)"
        )
      }
      return
    }
    guard index == applied + 1 else {
      throw Violation(.committedEntry, "entry \(index) is applied after \(applied)")
    }
    if entry.term != entries.last?.term { termBegin = now }
    entries.append(entry)
    if case .normal(let bytes) = entry.payload {
      guard let request = try? Etcdserverpb.InternalRaftRequest(decoding: bytes.array) else {
        throw Violation(.committedEntry, "entry \(index) does not decode")
      }
      let before = model.current
      try apply(request, at: index)
      if let range = Self.rangeCompaction(in: bytes) { try compact(range) }
      for main in before..<model.current { noteEvents(of: main + 1) }
      origins.note(request, stamp: entry.stamp, through: model.current)
      try checkFence()
    } else if case .configuration(let change) = entry.payload {
      try apply(change, at: index)
    }
    hashes.append(store.stateHash)
    revisions.append(model.current)
    leaseCounts.append(model.leases.count)
    guard store.currentRevision.rawValue == model.current else {
      throw Violation(
        .equalState,
        "revision \(store.currentRevision) at \(index), not \(model.current)"
      )
    }
  }

  /// `InternalRaftRequest` has no field for this operation.
  private static func rangeCompaction(in entry: SharedBytes) -> Etcdserverpb.RangeRequest? {
    entry.withUnsafeBytes { bytes in
      var scanner = WireScanner(bytes)
      while let field = try? scanner.next() {
        guard field.number == ReplicatedOperation.rangeCompaction.rawValue,
          case .content(let request) = field.value
        else { continue }
        return try? Etcdserverpb.RangeRequest(decoding: request)
      }
      return nil
    }
  }

  /// A proposal may be applied after its limit was removed, so only the level and the revision are checked.
  private func compact(_ range: Etcdserverpb.RangeRequest) throws(Violation) {
    guard limits.level >= .teams, range.revision <= model.current else {
      throw Violation(
        .committedEntry,
        "a prefix is compacted at \(range.revision), level \(limits.level)"
      )
    }
    guard corrupt.isEmpty else { return }
    model.compactRange(range)
    limits.noteCompaction()
    store.withApplyBatch {
      store.compactRange(key: range.key, end: range.rangeEnd, at: Revision(range.revision))
    }
  }

  private func noteEvents(of main: Int64) {
    for entry in model.history {
      guard let version = entry.versions.last, version.main == main else { continue }
      events.append(Event(main: main, key: entry.key, pair: version.pair))
    }
  }

  /// Checks that the writes of lock holders have fencing tokens that never decrease.
  private func checkFence() throws(Violation) {
    guard let event = events.last, event.key == SimulatedLockClient.fencedKey,
      let pair = event.pair,
      let token = Int64(String(decoding: pair.value, as: UTF8.self))
    else { return }
    guard token >= newestFence else {
      throw Violation(.fencing, "token \(token) writes after token \(newestFence)")
    }
    newestFence = token
  }

  /// The true time, in nanoseconds, in which the fastest clock advances by `seconds`.
  func shortestSpan(seconds: Int64) -> UInt64 {
    let span = UInt64(seconds) * 1_000_000_000
    return span - span / 1000 * skewPerMilleMax
  }

  /// Records that a lease was promised to live for `seconds` from `start`, less the possible deviation of
  /// clocks.
  func promise(_ lease: Int64, seconds: Int64, from start: UInt64) {
    promises[lease] = max(promises[lease] ?? 0, start + shortestSpan(seconds: seconds))
  }

  private func apply(
    _ request: Etcdserverpb.InternalRaftRequest,
    at index: UInt64
  ) throws(Violation) {
    let outcome: Outcome
    if let maintenance = request.leaseMaintenance {
      return try apply(maintenance)
    } else if let level = request.featureLevel?.level {
      limits.level = max(limits.level, FeatureLevel(level))
      return
    } else if let alarm = request.alarm {
      return apply(alarm)
    } else if let setting = request.setSetting {
      return settingChanges.append((LogIndex(index), setting))
    } else if !corrupt.isEmpty, request.isStoppedByCorruption {
      outcome = .failure(.corrupt)
    } else if let put = request.put {
      outcome = Self.outcome { () throws(RequestError) in
        try limits.admit(to: &model) { (model) throws(RequestError) in
          try model.apply(put).encoded()
        }
      }
      run(put) { (view: Etcdserverpb.PutRequest.View, reply) throws(StoreError) in
        try store.put(view, header: Self.header, reply: &reply)
      }
    } else if let delete = request.deleteRange {
      outcome = .message(model.apply(delete).encoded())
      run(delete) { (view: Etcdserverpb.DeleteRangeRequest.View, reply) throws(StoreError) in
        try store.deleteRange(view, header: Self.header, reply: &reply)
      }
    } else if let txn = request.txn {
      outcome = Self.outcome { () throws(RequestError) in
        try limits.admit(to: &model) { (model) throws(RequestError) in
          try model.apply(txn).encoded()
        }
      }
      run(txn) { (view: Etcdserverpb.TxnRequest.View, reply) throws(StoreError) in
        try store.txn(view, header: Self.header, reply: &reply)
      }
    } else if let compaction = request.compaction {
      outcome = Self.outcome { () throws(RequestError) in try model.apply(compaction).encoded() }
      run(compaction) { (view: Etcdserverpb.CompactionRequest.View, reply) throws(StoreError) in
        try store.compact(view, header: Self.header, reply: &reply)
      }
    } else if let limit = request.setLimit?.limit {
      outcome = Self.outcome { () throws(RequestError) in
        try limits.apply(limit, revision: model.current).encoded()
      }
      store.withApplyBatch { store.setLimits(limits.table) }
    } else if let outcomeOfLease = applyLease(request, at: index) {
      outcome = outcomeOfLease
    } else if let attributes = request.clusterMemberAttrSet {
      return try apply(attributes, at: index)
    } else {
      return
    }
    try noteOutcome(of: RequestHandle(rawValue: request.id), outcome, at: index)
  }

  private func apply(_ alarm: Etcdserverpb.AlarmRequest) {
    guard alarm.alarm == .corrupt else { return }
    if alarm.action == .activate { corrupt.insert(alarm.memberID) }
    if alarm.action == .deactivate, corrupt.remove(alarm.memberID) != nil { lastDisarmed = now }
  }

  func noteOutcome(
    of handle: RequestHandle,
    _ outcome: Outcome,
    at index: UInt64
  ) throws(Violation) {
    // Nobody waits for the outcome of what a member proposes by itself.
    guard handle != .none, !streams.contains(handle.call) else { return }
    let call = handle.call
    if refused.contains(call) {
      throw Violation(.refusal, "call \(call) was refused and is applied")
    }
    guard outcomes[call] == nil else {
      throw Violation(.committedEntry, "call \(call) is in the log twice")
    }
    outcomes[call] = AppliedCall(index: index, outcome: outcome, revision: model.current)
  }

  private static func outcome(_ body: () throws(RequestError) -> [UInt8]) -> Outcome {
    do throws(RequestError) {
      return .message(try body())
    } catch {
      return .failure(error)
    }
  }

  /// Applies a request about leases. Returns nil for other requests.
  private func applyLease(
    _ request: Etcdserverpb.InternalRaftRequest,
    at index: UInt64
  ) -> Outcome? {
    if let grant = request.leaseGrant {
      let outcome = Self.outcome { () throws(RequestError) in
        let user = [UInt8]((request.header?.username ?? "").utf8)
        let owner: UserKey = try limits.admitLease(of: user, in: model)
        return try model.apply(grant, to: owner, at: index).encoded()
      }
      if case .message = outcome {
        _ = try? leases.grant(LeaseID(grant.id), seconds: grant.ttl, at: LogIndex(index), now: 0)
        promises[grant.id] = nil
        promise(grant.id, seconds: grant.ttl, from: now)
      }
      return outcome
    }
    if let revoke = request.leaseRevoke {
      end(leases.revoke(LeaseID(revoke.id)))
      return Self.outcome { () throws(RequestError) in try model.apply(revoke).encoded() }
    }
    if let checkpoints = request.leaseCheckpoint?.checkpoints {
      for checkpoint in checkpoints {
        leases.checkpoint(LeaseID(checkpoint.id), remainingSeconds: checkpoint.remainingTTL)
      }
      return .message(model.apply(checkpoints).encoded())
    }
    return nil
  }

  /// Applies the checkpoints and expiries that a leader proposed. No expired lease may have been promised
  /// more time.
  private func apply(_ request: Etcdserverpb.LeaseMaintenanceRequest) throws(Violation) {
    let asOf = LogIndex(request.appliedIndex)
    for checkpoint in request.checkpoints {
      leases.checkpoint(
        LeaseID(checkpoint.id),
        remainingSeconds: checkpoint.remainingTTL,
        asOf: asOf
      )
      if model.isMeant(checkpoint.id, request.appliedIndex) {
        // The next leader relies on the checkpoint, so it must cover what was promised.
        let end = now + UInt64(checkpoint.remainingTTL) * 1_000_000_000
        if let promised = promises[checkpoint.id], promised > end {
          throw Violation(
            .lease,
            "a checkpoint ends lease \(checkpoint.id) at \(Trace.seconds(end)), it was promised "
              + "until \(Trace.seconds(promised))"
          )
        }
        model.checkpoint(checkpoint.id, checkpoint.remainingTTL)
      }
    }
    for lease in request.expired {
      guard model.isMeant(lease, request.appliedIndex) else { continue }
      let promised = promises[lease] ?? 0
      if promised > now {
        throw Violation(
          .lease,
          "lease \(lease) expires at \(Trace.seconds(now)), it was promised until "
            + Trace.seconds(promised)
        )
      }
      end(leases.expire(LeaseID(lease), asOf: asOf))
      model.end(lease)
      expiries.append((lease, promised, now, model.current, applied + 1))
    }
  }

  private func end(_ keys: LeaseKeys?) {
    guard let keys else { return }
    store.withApplyBatch { keys.withKeys { store.delete($0) } }
  }

  private static let header = ResponseHeader(
    clusterID: ClusterID(1),
    memberID: MemberID(1),
    raftTerm: Term(1)
  )

  private func run<View: MessageView>(
    _ request: some MartletProto.Message,
    _ body: (View, inout ByteWriter) throws(StoreError) -> Void
  ) {
    arena.reset()
    request.encoded().withUnsafeBytes { bytes in
      guard let view = try? View(decoding: bytes, in: arena) else {
        preconditionFailure("a request of the simulation does not decode")
      }
      var reply = ByteWriter()
      // The outcome is already known from the model.
      store.withApplyBatch { _ = try? body(view, &reply) }
    }
  }
}

extension Etcdserverpb.InternalRaftRequest {
  fileprivate var isStoppedByCorruption: Bool {
    put != nil || deleteRange != nil || txn != nil || compaction != nil || leaseGrant != nil
      || leaseRevoke != nil
  }
}
