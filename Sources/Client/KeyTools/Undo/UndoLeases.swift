import MartletBase
package import MartletClient
import MartletProto
import MartletRPC

/// Finds the keys that an undo must not revive, because the lease that they had has ended, and those that it must
/// not take from a running client, such as the key of a lock.
///
/// A client can grant an ID again, so a lease that exists may be another one. The API does not report when a lease
/// was granted. The evidence is the history instead: the deletion of the key was the expiry of its lease.
struct UndoLeases {
  private let connection: Connection
  private let targetRevision: Int64
  private let baseRevision: Int64
  /// The leases that were looked up, with nil for those that live.
  private var known: [Int64: UndoObstacle?] = [:]
  /// The revisions that can be searched for an expiry; nil until they are needed.
  private var searchable: Range<Int64>?
  /// The revision of the last deletion that was found. Many keys are usually deleted together.
  private var lastDeletion: Int64 = 0

  private static let knownMax = 100_000
  /// Each list of a directory holds a page of keys.
  private static let listsInFlightMax: Int = 16

  init(_ connection: Connection, from targetRevision: Int64, to baseRevision: Int64) {
    self.connection = connection
    self.targetRevision = targetRevision
    self.baseRevision = baseRevision
  }

  /// Returns `changes` with an obstacle for each one whose lease has ended or is held.
  mutating func checked(_ changes: [UndoChange]) async throws -> [UndoChange] {
    if known.count > Self.knownMax { known = [:] }
    let unknown = Set(changes.compactMap(\.target?.lease)).filter { $0 != 0 && known[$0] == nil }
    let ended = try await connection.endedLeases(among: unknown)
    for lease in unknown {
      known.updateValue(ended.contains(lease) ? .leaseEnded : nil, forKey: lease)
    }
    let deleted = changes.compactMap { change -> Mvccpb.KeyValue? in
      guard let target = change.target, target.lease != 0, obstacle(of: target) == nil,
        target.createRevision != change.current?.createRevision
      else { return nil }
      return target
    }
    do {
      for lease in try await expiredLeases(of: deleted) { known[lease] = .leaseReplaced }
    } catch let error as ClientError where error.code == .compacted {
      searchable = nil
    }
    var changes = changes
    for (index, change) in changes.enumerated() {
      changes[index].obstacle = change.target.flatMap(obstacle) ?? holder(change)
    }
    let directories: [(index: Int, contents: [UInt8])] = changes.indices.compactMap { index in
      let change: UndoChange = changes[index]
      guard change.obstacle == nil, change.current != nil, change.target == nil else { return nil }
      return UndoScope.contents(ofDirectory: change.key).map { (index, $0) }
    }
    let areHeld: [Bool] = try await Concurrency.map(directories, atOnce: Self.listsInFlightMax) {
      [self] in try await hasLeasedKey(below: $0.contents)
    }
    for (directory, isHeld) in zip(directories, areHeld) where isHeld {
      changes[directory.index].obstacle = .holdsLeasedKey
    }
    return changes
  }

  /// A key that exists has a live lease or none. It stays if it is new, or if it has passed to another lease. A lock stays released.
  private func holder(_ change: UndoChange) -> UndoObstacle? {
    guard let current = change.current else {
      return change.key.isContender(with: change.target?.lease ?? 0) ? .contender : nil
    }
    if let target = change.target {
      return current.lease != 0 && target.lease != 0 && current.lease != target.lease
        ? .leaseHeld : nil
    }
    return current.lease != 0 ? .leaseHeld : nil
  }

  private func hasLeasedKey(below contents: [UInt8]) async throws -> Bool {
    // etcd 3.7 omits the leases together with the values.
    let pages = KeyPages<Etcdserverpb.RangeResponse>(
      connection.waitingForRate,
      prefix: contents,
      revision: baseRevision
    )
    for try await page in pages where page.kvs.contains(where: { $0.lease != 0 }) {
      return true
    }
    return false
  }

  private func obstacle(of pair: Mvccpb.KeyValue) -> UndoObstacle? {
    known[pair.lease].flatMap { $0 }
  }

  /// A binary search for the revision that deleted a key.
  private struct Search {
    let pair: Mvccpb.KeyValue
    /// The revisions at which the key may or may not exist. It is deleted at the upper bound.
    var open: Range<Int64>
    /// The key's lease just before `open`; nil while no revision with the key has been found.
    var lease: Int64?
  }

  /// Reads the keys that seemed to have no lease again with their values, because etcd 3.7 omits both together.
  private func confirmMissingLeases(_ searches: inout [Search]) async throws {
    let reads: [(index: Int, key: [UInt8], revision: Int64)] = searches.indices
      .filter { searches[$0].lease == 0 }
      .map { ($0, searches[$0].pair.key, searches[$0].open.lowerBound - 1) }
    try await connection.inBoundedGroups(reads) { group, bounded in
      try await bounded.values(of: group.map { ($0.key, $0.revision) }[...], isKeysOnly: false)
    } _: { group, found in
      for (read, pair) in zip(group, found) { searches[read.index].lease = pair?.lease }
    }
  }

  /// The leases whose expiry deleted one of the pairs.
  private mutating func expiredLeases(of pairs: [Mvccpb.KeyValue]) async throws -> [Int64] {
    guard let first = pairs.first else { return [] }
    let revisions = try await searchableRevisions(reading: first.key)
    var searches = pairs.map { Search(pair: $0, open: revisions) }
    while true {
      let active = searches.indices.filter { !searches[$0].open.isEmpty }
      if active.isEmpty { break }
      let reads = active.map { (key: searches[$0].pair.key, revision: probe(searches[$0].open)) }
      let found = try await connection.values(of: reads[...], isKeysOnly: true)
      for (index, (read, pair)) in zip(active, zip(reads, found)) {
        let open = searches[index].open
        if let pair, pair.createRevision == searches[index].pair.createRevision {
          searches[index].open = read.revision + 1..<open.upperBound
          searches[index].lease = pair.lease
        } else {
          searches[index].open = open.lowerBound..<read.revision
        }
      }
    }
    try await confirmMissingLeases(&searches)
    searches.removeAll { $0.lease != $0.pair.lease }
    lastDeletion = searches.last?.open.upperBound ?? lastDeletion
    let origins = try await connection.origins(
      of: searches.map { Martletpb.KeyChange(key: $0.pair.key, revision: $0.open.upperBound) }
    )
    return zip(searches, origins).filter { $1.isExpiry }.map { search, _ in search.pair.lease }
  }

  private func probe(_ open: Range<Int64>) -> Int64 {
    [lastDeletion - 1, lastDeletion].first { open.contains($0) }
      ?? open.lowerBound + (open.upperBound - open.lowerBound) / 2
  }

  /// Empty when the server does not record expiries.
  private mutating func searchableRevisions(reading key: [UInt8]) async throws -> Range<Int64> {
    if let searchable { return searchable }
    var first = baseRevision
    if try await connection.recordsTimes() {
      first = min(first, max(targetRevision, try await connection.oldestRevision(reading: key)))
    }
    searchable = first..<baseRevision
    return first..<baseRevision
  }
}

extension Connection {
  /// Whether the server has the time and origin of any revision.
  package func recordsTimes() async throws -> Bool {
    do {
      _ = try await revision(at: Timestamp(milliseconds: 1))
      return true
    } catch let error as RevisionTimeError {
      guard case .beforeHistory(_, let earliest) = error else { return false }
      return earliest != .unknown
    }
  }
}

extension ClientError {
  package var isFailedPrecondition: Bool { grpcStatus == Int(RPCCode.failedPrecondition.rawValue) }
}
