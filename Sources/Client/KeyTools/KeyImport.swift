import MartletBase
import MartletClient
package import MartletProto

/// Sets keys to the values of a source, leaves alone those that have them already, and deletes those that it lacks.
///
/// An existing key keeps its lease, or stays without one, unless the file asks for another TTL. A key with a lease is never
/// deleted. A rehearsal finds the writes that the server would reject, and precedes every import.
package struct KeyImport {
  package enum Mode: Sendable {
    /// Only finds the differences.
    case comparing
    case rehearsing
    case writing
  }

  /// The state that a key must reach.
  package enum Goal: Sendable {
    case put(KeyEntry)
    case delete([UInt8])

    package var key: [UInt8] {
      switch self {
      case .put(let entry): entry.key
      case .delete(let key): key
      }
    }

    /// Nil for a deletion.
    package var entry: KeyEntry? {
      if case .put(let entry) = self { entry } else { nil }
    }
  }

  package struct Counts: Sendable, Equatable {
    package var new = 0
    package var changed = 0
    package var deleted = 0
    package var same = 0
    /// Keys that are not created because they belonged to a lease, whose owner no longer has them.
    package var expired = 0
    /// Keys that are not deleted because they have a lease.
    package var spared = 0
    package var differing: Int { new + changed + deleted }
  }

  /// The effect of the import on one key.
  package struct Change: Sendable {
    package enum Lifetime: Sendable, Equatable {
      /// An existing key keeps its lease, if it has one. A new key gets none.
      case unchanged
      case newLease(seconds: Int64)
      /// The key is not created.
      case expired
    }

    package let goal: Goal
    package let old: Mvccpb.KeyValue?
    package let lifetime: Lifetime
  }

  let connection: Connection
  private let mode: Mode
  private var check: ImportCheck
  /// Whether missing keys that were exported with a lease get a new one.
  private let renewsLeases: Bool
  package private(set) var counts = Counts()
  /// The goals that a rehearsal has found unmet; nil if one transaction cannot hold them.
  private var fewGoals: [Goal]? = []
  private var writer: StepWriter
  private var presentLeases: LeaseLookup
  /// The new leases, by the names that the file has for them.
  private var leasesByName: [String: Int64] = [:]

  /// How many keys are compared and written together.
  static let batchKeys: Int = StepWriter.defaultOperationsMax
  static let batchBytes: Int = StepWriter.bytesMax

  package init(_ connection: Connection, _ options: ImportOptions, mode: Mode) {
    self.connection = connection
    self.mode = mode
    check = ImportCheck(connection)
    renewsLeases = options.leased == .renew
    writer = StepWriter(connection, keepsTogether: true)
    presentLeases = LeaseLookup(connection)
  }

  /// Ends a rehearsal. Throws `RejectedWrite`, `ExceededLimit` or `ClientError`.
  package func finishCheck() async throws { try await check.finish(isAtOnce: fewGoals != nil) }

  /// Writes all changes of a rehearsal in one transaction. Returns false, and does nothing, if they are too many for that.
  package mutating func writeAtOnce(after rehearsal: KeyImport) async throws -> Bool {
    guard let goals = rehearsal.fewGoals else { return false }
    let found: Counts = rehearsal.counts
    counts = Counts(same: found.same, expired: found.expired, spared: found.spared)
    try await add(goals) { _ in }
    return true
  }

  /// How many keys were written or deleted.
  package var writtenCount: Int { writer.doneCount }

  /// Reaches the goals, and then calls `report` for each key that differed from its goal. Throws what
  /// `StepWriter.write` or `ImportCheck.add` throws, and `StepWriter.Contention`.
  package mutating func add(_ goals: [Goal], report: (Change) throws -> Void) async throws {
    var rest: [Goal] = goals
    for _ in 0..<StepWriter.attemptsMax {
      let changes: [Change] = try await changes(rest)
      let writes: [Change] = changes.filter { $0.lifetime != .expired }
      if mode == .rehearsing { try await rehearse(writes) }
      let unmet: Set<[UInt8]> = mode == .writing ? try await write(writes) : []
      rest = []
      for change in changes {
        guard !unmet.contains(change.goal.key) else {
          // Another client has created, deleted or leased the key, or the new lease has expired.
          rest.append(change.goal)
          continue
        }
        count(change)
        try report(change)
      }
      if rest.isEmpty { return }
      try await forgetExpiredLeases(of: rest.compactMap(\.entry))
    }
    throw StepWriter.Contention(key: rest[0].key)
  }

  private mutating func count(_ change: Change) {
    switch change.goal {
    case .delete: counts.deleted += 1
    case .put where change.lifetime == .expired: counts.expired += 1
    case .put where change.old == nil: counts.new += 1
    case .put: counts.changed += 1
    }
  }

  /// Counts the keys that need no change, and returns the others.
  private mutating func changes(_ goals: [Goal]) async throws -> [Change] {
    let present: [Mvccpb.KeyValue?]
    do throws(ClientError) {
      present = try await connection.values(of: goals.map(\.key))
    } catch {
      // This names the key, unless the user may write it.
      if error.code == .permissionDenied, mode == .rehearsing {
        try await check.probe(goals.map(\.key))
      }
      throw error
    }
    let compared: [Int64] = zip(goals, present).compactMap { goal, old in
      goal.entry?.asksForTTL(over: old) == true ? old?.lease : nil
    }
    let statuses: [Int64: Leases.Status] = try await presentLeases.statuses(of: compared)
    var changes: [Change] = []
    for (goal, old) in zip(goals, present) {
      guard let entry = goal.entry else {
        if old?.lease == 0 {
          changes.append(Change(goal: goal, old: old, lifetime: .unchanged))
        } else if old != nil {
          counts.spared += 1
        }
        continue
      }
      let lifetime = lifetime(of: entry, over: old, statuses)
      if old?.value == entry.value, lifetime == .unchanged {
        counts.same += 1
      } else {
        changes.append(Change(goal: goal, old: old, lifetime: lifetime))
      }
    }
    return changes
  }

  private func lifetime(
    of entry: KeyEntry,
    over old: Mvccpb.KeyValue?,
    _ statuses: [Int64: Leases.Status]
  ) -> Change.Lifetime {
    // The key of a session or a lock would outlive its owner.
    if old == nil, let lease = entry.exportedLease,
      entry.ttl == nil || !renewsLeases || entry.key.isContender(with: lease)
    {
      return .expired
    }
    guard let ttl = entry.ttl, entry.asksForTTL(over: old) else { return .unchanged }
    guard let old, old.lease != 0 else { return .newLease(seconds: ttl) }
    // When the lease has just expired, the key is about to be deleted.
    guard let status = statuses[old.lease] else { return .unchanged }
    return status.ttl == .seconds(ttl) ? .unchanged : .newLease(seconds: ttl)
  }

  private mutating func rehearse(_ changes: [Change]) async throws {
    try await check.add(changes)
    guard let goals = fewGoals.map({ $0 + changes.map(\.goal) }) else { return }
    let bytes: Int = goals.reduce(0) { $0 + $1.key.count + ($1.entry?.value.count ?? 0) }
    fewGoals = goals.count <= Self.batchKeys && bytes <= Self.batchBytes ? goals : nil
  }

  /// Returns the keys that were not written because their conditions failed.
  private mutating func write(_ changes: [Change]) async throws -> Set<[UInt8]> {
    let leased: [KeyEntry] = changes.filter { $0.lifetime != .unchanged }.compactMap(\.goal.entry)
    var newLeases: ArraySlice<Int64> = try await leases(of: leased)[...]
    var steps: [StepWriter.Step] = []
    for change in changes {
      let key = change.goal.key
      guard let entry = change.goal.entry else {
        steps.append(.init(key: key, conditions: [.hasNoLease(key)], operations: [.delete(key)]))
        continue
      }
      var request = Etcdserverpb.PutRequest(key: key, value: entry.value)
      if change.lifetime == .unchanged {
        request.ignoreLease = change.old != nil
      } else {
        request.lease = newLeases.removeFirst()
      }
      let condition: Etcdserverpb.Compare = change.old == nil ? .isUnchanged(key, 0) : .exists(key)
      steps.append(StepWriter.Step(key: key, conditions: [condition], operations: [.put(request)]))
    }
    return Set(try await writer.write(steps).map(\.key))
  }

  private mutating func forgetExpiredLeases(of entries: [KeyEntry]) async throws(ClientError) {
    let names: [String] = entries.compactMap(\.lease)
    let ended = try await connection.endedLeases(among: Set(names.compactMap { leasesByName[$0] }))
    for name in names where leasesByName[name].map(ended.contains) == true {
      leasesByName[name] = nil
    }
  }

  /// The lease of each entry, which must have a TTL. Those that do not exist yet are granted together.
  private mutating func leases(of entries: [KeyEntry]) async throws(ClientError) -> [Int64] {
    var names: Set<String> = []
    let ttls: [Int64] = entries.compactMap { entry in
      guard let name = entry.lease else { return entry.ttl }
      return leasesByName[name] == nil && names.insert(name).inserted ? entry.ttl : nil
    }
    var granted: ArraySlice<Int64> = try await Concurrency.map(ttls) {
      [connection] ttl async throws(ClientError) in
      try await connection.client.leases.grant(ttl: .seconds(ttl)).id.rawValue
    }[...]
    var leases: [Int64] = []
    for entry in entries {
      let lease: Int64 = entry.lease.flatMap { leasesByName[$0] } ?? granted.removeFirst()
      if let name = entry.lease { leasesByName[name] = lease }
      leases.append(lease)
    }
    return leases
  }
}

extension KeyEntry {
  /// The TTL of a lease that the key no longer has is a record of the export, not a request.
  fileprivate func asksForTTL(over old: Mvccpb.KeyValue?) -> Bool {
    guard let old, let exportedLease else { return ttl != nil }
    return ttl != nil && exportedLease == old.lease
  }
}
