import MartletBase
import MartletClient
import MartletProto

/// Computes the changes that return the keys of a prefix to an earlier state. `UndoWriter` applies them.
///
/// The two states are compared without their values, which are then read only for the keys that may differ. Memory
/// use therefore depends neither on the number of keys nor on their total size.
package struct KeyUndo: Sendable {
  package enum Source: Sendable {
    case history(revision: Int64)
    case backup(BackupKeys)

    package var revision: Int64 {
      switch self {
      case .history(let revision): revision
      case .backup(let keys): keys.revision
      }
    }
  }

  package enum Failure: Error, CustomStringConvertible {
    case futureRevision(Int64, current: Int64)
    case compacted(Int64)
    /// The current state was compacted while it was compared with a backup.
    case overtaken
    case incompleteResponse
    /// A v2 file has the name of a directory that must be restored.
    case fileInPlaceOfDirectory([UInt8])

    package var description: String {
      switch self {
      case .futureRevision(let revision, let current):
        "revision \(revision) is in the future: the current revision is \(current)"
      case .compacted(let revision): "revision \(revision) has been compacted"
      case .overtaken: "the store was compacted during the comparison; try again"
      case .incompleteResponse: "the server did not return a key that it had listed"
      case .fileInPlaceOfDirectory(let key):
        "the v2 file \(KeyText.quoted(key)) has replaced a directory; delete it, or undo its parent directory"
      }
    }
  }

  private let connection: Connection
  private var scope: UndoScope
  private let source: Source
  /// Whether existing keys are left alone.
  private let isDeletedOnly: Bool

  /// The number of keys whose values are read together adapts to their size.
  private static let groupKeysFirst = 4
  private static let groupKeysMax = 64
  private static let groupBytesWanted = 2 << 20

  package init(_ connection: Connection, _ scope: UndoScope, to source: Source, isDeletedOnly: Bool)
  {
    self.connection = connection
    self.scope = scope
    self.source = source
    self.isDeletedOnly = isDeletedOnly
  }

  /// The current revision and the ID of the cluster. Requires permission only for the prefix.
  package static func state(
    _ connection: Connection,
    _ scope: UndoScope
  ) async throws -> (revision: Int64, clusterID: UInt64) {
    var request = Etcdserverpb.RangeRequest(key: scope.prefix.isEmpty ? [0] : scope.prefix)
    request.countOnly = true
    let header = try await connection.range(request).header
    return (header?.revision ?? 0, header?.clusterID ?? 0)
  }

  /// Calls `report` with each change in the order of the keys, and `progress` with the work done and its total.
  /// Writes nothing. Throws `Failure`, `ClientError` or `InputError`.
  package func plan(
    progress: (Int, Int) -> Void = { _, _ in },
    report: (UndoChange) throws -> Void
  ) async throws -> UndoPlan {
    let (base, clusterID) = try await Self.state(connection, scope)
    var plan = UndoPlan(targetRevision: source.revision, baseRevision: base)
    if case .history(let revision) = source {
      guard revision <= base else { throw Failure.futureRevision(revision, current: base) }
      plan.journal = UndoJournal(
        clusterID: clusterID,
        prefix: scope.prefix,
        revision: revision,
        isDeletedOnly: isDeletedOnly
      )
    }
    do {
      var undo = self
      // A directory that did not exist needs no parents.
      if let own = scope.directoryEntries.last, try await !targetHas(own) {
        undo.scope.directoryEntries = [own]
      }
      plan = try await undo.compare(into: plan, progress, report)
    } catch let error as ClientError where error.code == .compacted {
      guard case .history(let revision) = source else { throw Failure.overtaken }
      guard let saved = try plan.journal?.pages() else { throw Failure.compacted(revision) }
      plan = try await resume(saved, into: plan, report)
    }
    // An earlier run may have been killed after its last write.
    if plan.counts.changed == 0 { plan.journal?.remove() }
    return plan
  }

  /// Plans the writes that an interrupted undo has not made. A key that a client has changed since stays as it is.
  private func resume(
    _ saved: PageFile,
    into plan: UndoPlan,
    _ report: (UndoChange) throws -> Void
  ) async throws -> UndoPlan {
    var plan: UndoPlan = plan
    var saved: PageFile = saved
    var leases = UndoLeases(connection, from: plan.targetRevision, to: plan.baseRevision)
    while let page = try saved.next() {
      for start in stride(from: 0, to: page.kvs.count, by: Self.groupKeysMax) {
        let writes: ArraySlice<UndoPlan.Write> = page.kvs[start...].prefix(Self.groupKeysMax)
        try await connection.inBoundedGroups(Array(writes)) { group, bounded in
          try await bounded.values(of: group.map(\.key))
        } _: { group, present in
          let (changes, conflicts) = Self.remaining(group, present)
          for change in try await leases.checked(changes) + conflicts {
            try plan.add(change)
            try report(change)
          }
        }
      }
    }
    return plan
  }

  /// The saved writes that have not been made, divided by whether their keys have changed since.
  private static func remaining(
    _ writes: [UndoPlan.Write],
    _ present: [Mvccpb.KeyValue?]
  ) -> (changes: [UndoChange], conflicts: [UndoChange]) {
    var changes: [UndoChange] = []
    var conflicts: [UndoChange] = []
    for (write, current) in zip(writes, present) {
      let target: Mvccpb.KeyValue? = write.action == .delete ? nil : write
      guard current?.value != target?.value || current?.lease != target?.lease else { continue }
      var change = UndoChange(key: write.key, current: current, target: target)
      if current?.modRevision ?? 0 == write.modRevision {
        changes.append(change)
      } else {
        change.obstacle = .conflict
        conflicts.append(change)
      }
    }
    return (changes, conflicts)
  }

  private func compare(
    into plan: UndoPlan,
    _ progress: (Int, Int) -> Void,
    _ report: (UndoChange) throws -> Void
  ) async throws -> UndoPlan {
    var plan: UndoPlan = plan
    let base: Int64 = plan.baseRevision
    if scope.excludesV2Keys {
      let range = Etcdserverpb.RangeRequest(
        key: UndoScope.v2Range.key,
        rangeEnd: UndoScope.v2Range.end
      )
      plan.omitsV2Keys = try await count([range], at: 0) > 0
    }
    let total = try await targetCount() + count(scope.ranges, at: base)
    if total == 0 { plan.suggestedPrefix = await existingV2Directory() }
    var leases = UndoLeases(connection, from: source.revision, to: base)
    var group: [KeyPairs.Element] = []
    var done = 0
    var groupBytes = 0
    var groupKeys = Self.groupKeysFirst
    func addGroup() async throws {
      var bytes: Int = 1
      try await connection.inBoundedGroups(group) { pairs, bounded in
        try await withValues(pairs, at: base, bounded)
      } _: { _, found in
        for change in found {
          bytes += (change.current?.value.count ?? 0) + (change.target?.value.count ?? 0)
        }
        let changes: [UndoChange] = found.filter {
          $0.current?.value != $0.target?.value || $0.current?.lease != $0.target?.lease
        }
        for change in try await leases.checked(changes) {
          try plan.add(change)
          try report(change)
        }
      }
      let fitting = group.count * Self.groupBytesWanted / bytes
      groupKeys = max(1, min(fitting, 2 * groupKeys, Self.groupKeysMax))
      group = []
      groupBytes = 0
    }
    for try await pair in KeyPairs(old: targetPages(), new: keyPages(at: base)) {
      done += pair.old == nil || pair.new == nil ? 1 : 2
      progress(done, total)
      guard mayDiffer(pair) else { continue }
      if pair.new == nil, let key = pair.old?.key { try await checkPlace(of: key, at: base) }
      group.append(pair)
      groupBytes += ((pair.old ?? pair.new)?.key.count ?? 0) + (pair.old?.value.count ?? 0)
      if group.count >= groupKeys || groupBytes >= Self.groupBytesWanted { try await addGroup() }
    }
    try await addGroup()
    if plan.counts.changed + plan.counts.skipped == 0, await isChangedByTarget() {
      plan.suggestedRevision = source.revision - 1
    }
    return plan
  }

  /// Whether the target revision itself has put or deleted a key, as far as the cluster's history shows.
  private func isChangedByTarget() async -> Bool {
    let revision = source.revision
    guard revision > 1, let before = try? await count(scope.ranges, at: revision - 1) else {
      return false
    }
    if let after = try? await count(scope.ranges, at: revision), after != before { return true }
    for var request in scope.ranges {
      request.revision = revision
      request.minModRevision = revision
      request.keysOnly = true
      request.limit = 1
      if (try? await connection.range(request).kvs.isEmpty) == false { return true }
    }
    return false
  }

  private func mayDiffer(_ pair: KeyPairs.Element) -> Bool {
    if isDeletedOnly || scope.isAncestor((pair.old ?? pair.new)?.key ?? []) {
      return pair.new == nil
    }
    // A backup may belong to another history, in which equal revisions mean nothing.
    guard case .history = source else { return true }
    return pair.old?.modRevision != pair.new?.modRevision
  }

  private func withValues(
    _ pairs: [KeyPairs.Element],
    at base: Int64,
    _ connection: Connection
  ) async throws -> [UndoChange] {
    var targets = pairs.compactMap(\.old)[...]
    if case .history(let revision) = source {
      targets = try await read(targets, at: revision, connection)
    }
    var currents = try await read(pairs.compactMap(\.new)[...], at: base, connection)
    return pairs.map { pair in
      UndoChange(
        key: (pair.old ?? pair.new)?.key ?? [],
        current: pair.new == nil ? nil : currents.popFirst(),
        target: pair.old == nil ? nil : targets.popFirst()
      )
    }
  }

  private func read(
    _ pairs: ArraySlice<Mvccpb.KeyValue>,
    at revision: Int64,
    _ connection: Connection
  ) async throws -> ArraySlice<Mvccpb.KeyValue> {
    let found = try await connection.values(of: pairs.map(\.key), at: revision).compactMap { $0 }
    guard found.count == pairs.count else { throw Failure.incompleteResponse }
    return found[...]
  }

  // MARK: v2 directories

  /// Throws if `key` is the entry of the directory or of an ancestor, and a file has that name now.
  private func checkPlace(of key: [UInt8], at base: Int64) async throws {
    guard scope.directoryEntries.contains(key) else { return }
    let file = Array(key.dropLast())
    if try await count([.init(key: file)], at: base) > 0 {
      throw Failure.fileInPlaceOfDirectory(file)
    }
  }

  /// The prefix of the v2 directory that the user may have meant, if that has or had keys.
  private func existingV2Directory() async -> [UInt8]? {
    guard let directory = scope.prefixAsV2Path else { return nil }
    for revision in [0, source.revision] {
      if let found = try? await count([.prefix(directory)], at: revision), found > 0 {
        return directory
      }
    }
    return nil
  }

  // MARK: The two sides

  private func targetHas(_ key: [UInt8]) async throws -> Bool {
    guard case .backup(let keys) = source else {
      return try await count([.init(key: key)], at: source.revision) > 0
    }
    var pages = keys.pages
    while let page = try pages.next() {
      if page.kvs.contains(where: { $0.key == key }) { return true }
    }
    return false
  }

  private func count(_ ranges: [Etcdserverpb.RangeRequest], at revision: Int64) async throws -> Int
  {
    var sum = 0
    for var request in ranges {
      request.revision = revision
      request.countOnly = true
      sum += Int(try await connection.range(request).count)
    }
    return sum
  }

  private func targetCount() async throws -> Int {
    switch source {
    case .history(let revision): try await count(scope.ranges, at: revision)
    case .backup(let keys): keys.keyCount
    }
  }

  /// The keys without their values.
  private func keyPages(at revision: Int64) -> KeyPairs.Pages {
    KeyPairs.pages(
      of: scope.ranges.map { range in
        var pages = KeyPages<Etcdserverpb.RangeResponse>(connection, range)
        pages.request.revision = revision
        pages.request.keysOnly = true
        return pages
      }
    )
  }

  /// The keys at the target revision. Only those from a backup have their values.
  private func targetPages() -> KeyPairs.Pages {
    guard case .backup(let keys) = source else { return keyPages(at: source.revision) }
    var pages = keys.pages
    return { try pages.next()?.kvs.filter { scope.covers($0.key) } }
  }
}
