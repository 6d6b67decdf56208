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

    package var description: String {
      switch self {
      case .futureRevision(let revision, let current):
        "revision \(revision) is in the future: the current revision is \(current)"
      case .compacted(let revision): "revision \(revision) has been compacted"
      case .overtaken: "the store was compacted during the comparison; try again"
      case .incompleteResponse: "the server did not return a key that it had listed"
      }
    }
  }

  private let connection: Connection
  private let prefix: [UInt8]
  private let source: Source
  /// Whether existing keys are left alone.
  private let isDeletedOnly: Bool

  /// The default prefix of the v2 API's keys, and their range. They have their own history, and include markers that
  /// the members maintain, so a shorter prefix does not cover them.
  package static let v2Prefix = "_etcd/v2"
  private static let v2Range = (key: Array("\(v2Prefix).".utf8), end: Array("\(v2Prefix)0".utf8))

  private static let pageKeysMax: Int64 = 10_000
  /// The number of keys whose values are read together adapts to their size.
  private static let groupKeysFirst = 4
  private static let groupKeysMax = 64
  private static let groupBytesWanted = 2 << 20

  package init(_ connection: Connection, prefix: [UInt8], to source: Source, isDeletedOnly: Bool) {
    self.connection = connection
    self.prefix = prefix
    self.source = source
    self.isDeletedOnly = isDeletedOnly
  }

  /// The current revision and the ID of the cluster. Requires permission only for the prefix.
  package static func state(
    _ connection: Connection,
    prefix: [UInt8]
  ) async throws -> (revision: Int64, clusterID: UInt64) {
    var request = Etcdserverpb.RangeRequest(key: prefix.isEmpty ? [0] : prefix)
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
    let base = try await Self.state(connection, prefix: prefix).revision
    if case .history(let revision) = source, revision > base {
      throw Failure.futureRevision(revision, current: base)
    }
    do {
      return try await compare(at: base, progress, report)
    } catch let error as ClientError where error.code == .compacted {
      guard case .history(let revision) = source else { throw Failure.overtaken }
      throw Failure.compacted(revision)
    }
  }

  private func compare(
    at base: Int64,
    _ progress: (Int, Int) -> Void,
    _ report: (UndoChange) throws -> Void
  ) async throws -> UndoPlan {
    var plan = UndoPlan(targetRevision: source.revision, baseRevision: base)
    if excludesV2Keys {
      let range = Etcdserverpb.RangeRequest(key: Self.v2Range.key, rangeEnd: Self.v2Range.end)
      plan.omitsV2Keys = try await count([range], at: 0) > 0
    }
    let total = try await targetCount() + count(ranges, at: base)
    var leases = UndoLeases(connection, from: source.revision, to: base)
    var group: [KeyPairs.Element] = []
    var (done, groupBytes, groupKeys) = (0, 0, Self.groupKeysFirst)
    func addGroup() async throws {
      var changes = try await withValues(group, at: base)
      let bytes = changes.reduce(1) {
        $0 + ($1.current?.value.count ?? 0) + ($1.target?.value.count ?? 0)
      }
      let fitting = group.count * Self.groupBytesWanted / bytes
      groupKeys = max(1, min(fitting, 2 * groupKeys, Self.groupKeysMax))
      (group, groupBytes) = ([], 0)
      changes.removeAll {
        $0.current?.value == $0.target?.value && $0.current?.lease == $0.target?.lease
      }
      for change in try await leases.checked(changes) {
        try plan.add(change)
        try report(change)
      }
    }
    for try await pair in KeyPairs(old: targetPages(), new: keyPages(at: base)) {
      done += pair.old == nil || pair.new == nil ? 1 : 2
      progress(done, total)
      guard mayDiffer(pair) else { continue }
      group.append(pair)
      groupBytes += ((pair.old ?? pair.new)?.key.count ?? 0) + (pair.old?.value.count ?? 0)
      if group.count >= groupKeys || groupBytes >= Self.groupBytesWanted { try await addGroup() }
    }
    try await addGroup()
    return plan
  }

  private func mayDiffer(_ pair: KeyPairs.Element) -> Bool {
    if isDeletedOnly { return pair.new == nil }
    // A backup may belong to another history, in which equal revisions mean nothing.
    guard case .history = source else { return true }
    return pair.old?.modRevision != pair.new?.modRevision
  }

  private func withValues(_ pairs: [KeyPairs.Element], at base: Int64) async throws -> [UndoChange]
  {
    var targets = pairs.compactMap(\.old)[...]
    if case .history(let revision) = source { targets = try await read(targets, at: revision) }
    var currents = try await read(pairs.compactMap(\.new)[...], at: base)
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
    at revision: Int64
  ) async throws -> ArraySlice<Mvccpb.KeyValue> {
    let found = try await connection.values(of: pairs.map(\.key), at: revision).compactMap { $0 }
    guard found.count == pairs.count else { throw Failure.incompleteResponse }
    return found[...]
  }

  // MARK: The two sides

  private var excludesV2Keys: Bool { Self.v2Prefix.utf8.starts(with: prefix) }

  /// The ranges of the prefix, in the order of the keys.
  private var ranges: [Etcdserverpb.RangeRequest] {
    let whole = Etcdserverpb.RangeRequest.prefix(prefix)
    guard excludesV2Keys else { return [whole] }
    return [
      .init(key: whole.key, rangeEnd: Self.v2Range.key),
      .init(key: Self.v2Range.end, rangeEnd: whole.rangeEnd),
    ]
  }

  private func covers(_ key: [UInt8]) -> Bool {
    !excludesV2Keys || key.lexicographicallyPrecedes(Self.v2Range.key)
      || !key.lexicographicallyPrecedes(Self.v2Range.end)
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
    case .history(let revision): try await count(ranges, at: revision)
    case .backup(let keys): keys.keyCount
    }
  }

  /// The keys without their values.
  private func keyPages(at revision: Int64) -> KeyPairs.Pages {
    KeyPairs.pages(
      of: ranges.map { range in
        var pages = KeyPages<Etcdserverpb.RangeResponse>(connection, range)
        pages.request.revision = revision
        pages.request.keysOnly = true
        pages.keysMax = Self.pageKeysMax
        return pages
      }
    )
  }

  /// The keys at the target revision. Only those from a backup have their values.
  private func targetPages() -> KeyPairs.Pages {
    guard case .backup(let keys) = source else { return keyPages(at: source.revision) }
    var pages = keys.pages
    return { try pages.next()?.kvs.filter { covers($0.key) } }
  }
}
