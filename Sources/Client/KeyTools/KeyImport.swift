import MartletClient
package import MartletProto

/// Sets keys to the values of a file, and leaves alone those that have them already.
///
/// An existing key keeps its lease, or stays without one, unless the file asks for another TTL.
package struct KeyImport {
  package struct Counts: Sendable, Equatable {
    package var new = 0
    package var changed = 0
    package var same = 0
    /// Keys that are not created because their lease had expired at the export.
    package var expired = 0
    package var all: Int { new + changed + same + expired }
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

    package let entry: KeyEntry
    package let old: Mvccpb.KeyValue?
    package let lifetime: Lifetime
  }

  let connection: Connection
  /// Whether nothing is written.
  let isDryRun: Bool
  package private(set) var counts = Counts()
  private var writer: StepWriter
  private var presentLeases: LeaseLookup
  /// The new leases, by the names that the file has for them.
  private var leases: [String: Int64] = [:]

  /// How many keys are compared and written together.
  package static let batchKeys = 100
  package static let batchBytes = 1 << 20

  package init(_ connection: Connection, isDryRun: Bool) {
    self.connection = connection
    self.isDryRun = isDryRun
    writer = StepWriter(connection)
    presentLeases = LeaseLookup(connection)
  }

  /// How many keys were written.
  package var writtenCount: Int { writer.doneCount }

  /// Writes the entries, and then calls `report` for each key that differed from its entry. Throws what
  /// `StepWriter.write` throws, and `StepWriter.Contention`.
  package mutating func add(_ entries: [KeyEntry], report: (Change) throws -> Void) async throws {
    var rest = entries
    for _ in 0..<StepWriter.attemptsMax {
      let changes = try await changes(rest)
      counts.same += rest.count - changes.count
      let unmet = isDryRun ? [] : try await write(changes)
      rest = []
      for change in changes {
        guard !unmet.contains(change.entry.key) else {
          // Another client has created or deleted the key, or the new lease has expired.
          rest.append(change.entry)
          continue
        }
        if change.lifetime == .expired {
          counts.expired += 1
        } else if change.old == nil {
          counts.new += 1
        } else {
          counts.changed += 1
        }
        try report(change)
      }
      if rest.isEmpty { return }
      try await forgetExpiredLeases(of: rest)
    }
    throw StepWriter.Contention(key: rest[0].key)
  }

  private mutating func changes(_ entries: [KeyEntry]) async throws(ClientError) -> [Change] {
    let present = try await connection.values(of: entries.map(\.key))
    var changes: [Change] = []
    for (entry, old) in zip(entries, present) {
      let lifetime = try await lifetime(of: entry, over: old)
      guard old?.value != entry.value || lifetime != .unchanged else { continue }
      changes.append(Change(entry: entry, old: old, lifetime: lifetime))
    }
    return changes
  }

  private mutating func lifetime(
    of entry: KeyEntry,
    over old: Mvccpb.KeyValue?
  ) async throws(ClientError) -> Change.Lifetime {
    guard let ttl = entry.ttl else {
      return old == nil && entry.exportedLease != nil ? .expired : .unchanged
    }
    guard let old else { return .newLease(seconds: ttl) }
    // The TTL of a lease that the key no longer has is a record of the export, not a request.
    if let exported = entry.exportedLease, exported != old.lease { return .unchanged }
    guard old.lease != 0 else { return .newLease(seconds: ttl) }
    // When the lease has just expired, the key is about to be deleted.
    guard let status = try await presentLeases.status(of: old.lease) else { return .unchanged }
    return status.ttl == .seconds(ttl) ? .unchanged : .newLease(seconds: ttl)
  }

  /// Returns the keys that were not written because their conditions failed.
  private mutating func write(_ changes: [Change]) async throws -> Set<[UInt8]> {
    var steps: [StepWriter.Step] = []
    for change in changes where change.lifetime != .expired {
      let key = change.entry.key
      var request = Etcdserverpb.PutRequest(key: key, value: change.entry.value)
      if change.lifetime == .unchanged {
        request.ignoreLease = change.old != nil
      } else {
        request.lease = try await lease(of: change.entry)
      }
      let condition: Etcdserverpb.Compare = change.old == nil ? .isUnchanged(key, 0) : .exists(key)
      steps.append(StepWriter.Step(key: key, conditions: [condition], operations: [.put(request)]))
    }
    return Set(try await writer.write(steps).map(\.key))
  }

  private mutating func forgetExpiredLeases(of entries: [KeyEntry]) async throws(ClientError) {
    var lookup = LeaseLookup(connection)
    for name in entries.compactMap(\.lease) {
      guard let lease = leases[name] else { continue }
      if try await lookup.status(of: lease) == nil { leases[name] = nil }
    }
  }

  private mutating func lease(of entry: KeyEntry) async throws(ClientError) -> Int64 {
    guard let ttl = entry.ttl else { return 0 }
    if let name = entry.lease, let lease = leases[name] { return lease }
    let lease = try await retryingOverRate { () async throws(ClientError) in
      try await connection.client.leases.grant(ttl: .seconds(ttl)).id.rawValue
    }
    if let name = entry.lease { leases[name] = lease }
    return lease
  }
}
