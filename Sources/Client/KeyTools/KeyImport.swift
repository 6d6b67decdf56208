import MartletClient
package import MartletProto

/// Sets keys to the values of a file, and leaves alone those that have them already.
///
/// An existing key keeps its lease, or stays without one, unless the file asks for another TTL. A dry run also finds the writes that the
/// server would reject, and precedes every import.
package struct KeyImport {
  package struct Counts: Sendable, Equatable {
    package var new = 0
    package var changed = 0
    package var same = 0
    /// Keys that are not created because they belonged to a lease, whose owner no longer has them.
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
  /// Nil unless this is a dry run.
  private var check: ImportCheck?
  /// Whether missing keys that were exported with a lease get a new one.
  private let renewsLeases: Bool
  package private(set) var counts = Counts()
  /// The entries that a dry run has found to differ; nil if one transaction cannot hold them.
  private var fewEntries: [KeyEntry]? = []
  private var writer: StepWriter
  private var presentLeases: LeaseLookup
  /// The new leases, by the names that the file has for them.
  private var leases: [String: Int64] = [:]

  /// How many keys are compared and written together.
  package static let batchKeys: Int = StepWriter.defaultOperationsMax
  package static let batchBytes: Int = StepWriter.bytesMax

  package init(_ connection: Connection, _ options: ImportOptions, isDryRun: Bool) {
    self.connection = connection
    check = isDryRun ? ImportCheck(connection) : nil
    renewsLeases = options.leased == .renew
    writer = StepWriter(connection, keepsTogether: true)
    presentLeases = LeaseLookup(connection)
  }

  /// Ends a dry run. Throws `RejectedWrite` or `ClientError`.
  package func finishCheck() async throws { try await check?.finish() }

  /// Writes all changes of a dry run in one transaction. Returns false, and does nothing, if they are too many for that.
  package mutating func writeAtOnce(after dryRun: KeyImport) async throws -> Bool {
    guard let entries = dryRun.fewEntries else { return false }
    counts = Counts(same: dryRun.counts.same, expired: dryRun.counts.expired)
    try await add(entries) { _ in }
    return true
  }

  /// How many keys were written.
  package var writtenCount: Int { writer.doneCount }

  /// Writes the entries, and then calls `report` for each key that differed from its entry. Throws what
  /// `StepWriter.write` or `ImportCheck.add` throws, and `StepWriter.Contention`.
  package mutating func add(_ entries: [KeyEntry], report: (Change) throws -> Void) async throws {
    var rest = entries
    for _ in 0..<StepWriter.attemptsMax {
      let changes = try await changes(rest)
      counts.same += rest.count - changes.count
      let writes: [Change] = changes.filter { $0.lifetime != .expired }
      let unmet: Set<[UInt8]> = check == nil ? try await write(writes) : try await rehearse(writes)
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

  private mutating func changes(_ entries: [KeyEntry]) async throws -> [Change] {
    let present: [Mvccpb.KeyValue?]
    do throws(ClientError) {
      present = try await connection.values(of: entries.map(\.key))
    } catch {
      // This names the key, unless the user may write it.
      if error.code == .permissionDenied { try await check?.probe(entries.map(\.key)) }
      throw error
    }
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
    // The key of a session or a lock would outlive its owner.
    if old == nil, let lease = entry.exportedLease,
      entry.ttl == nil || !renewsLeases || entry.key.isContender(with: lease)
    {
      return .expired
    }
    guard let ttl = entry.ttl else { return .unchanged }
    guard let old else { return .newLease(seconds: ttl) }
    // The TTL of a lease that the key no longer has is a record of the export, not a request.
    if let exported = entry.exportedLease, exported != old.lease { return .unchanged }
    guard old.lease != 0 else { return .newLease(seconds: ttl) }
    // When the lease has just expired, the key is about to be deleted.
    guard let status = try await presentLeases.status(of: old.lease) else { return .unchanged }
    return status.ttl == .seconds(ttl) ? .unchanged : .newLease(seconds: ttl)
  }

  private mutating func rehearse(_ changes: [Change]) async throws -> Set<[UInt8]> {
    try await check?.add(changes)
    guard let entries = fewEntries.map({ $0 + changes.map(\.entry) }) else { return [] }
    let bytes: Int = entries.reduce(0) { $0 + $1.key.count + $1.value.count }
    fewEntries = entries.count <= Self.batchKeys && bytes <= Self.batchBytes ? entries : nil
    return []
  }

  /// Returns the keys that were not written because their conditions failed.
  private mutating func write(_ changes: [Change]) async throws -> Set<[UInt8]> {
    var steps: [StepWriter.Step] = []
    for change in changes {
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
