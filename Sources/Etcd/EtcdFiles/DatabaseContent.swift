import MartletAuth
import MartletBase
import MartletInternalProto
import MartletLease
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletStorage

/// A store's content for each bucket of etcd's database. The pairs are left in the store.
struct DatabaseContent {
  let export: LMDBExport
  /// Nil in a store that no member has used yet.
  let metadata: StoredMetadata?
  let state: StoredState
  let auth: AuthState
  private let rangeCompactions: [UInt8]?
  /// Those of `EtcdKey.martletRecords` that the store has, and the origin.
  private var tables: [Record] = []
  /// In the order of their keys in etcd's database.
  let leases: [StoredLease]

  /// The buckets, in the order of their names.
  static let buckets = [
    EtcdBucket.alarm, EtcdBucket.auth, EtcdBucket.authRoles, EtcdBucket.authUsers,
    EtcdBucket.cluster, EtcdBucket.key, EtcdBucket.lease, EtcdBucket.members,
    EtcdBucket.membersRemoved, EtcdBucket.meta,
  ]
  /// The most leases that `records` returns at once.
  private static let leasesMax = 1000

  /// Throws `StorageError`, or `MigrationError.file` with `path` for records that cannot be decoded.
  init(of export: LMDBExport, path: String, origin: SnapshotOrigin?) throws {
    self.export = export
    if let origin { tables.append((Array(SnapshotOrigin.key.utf8), origin.encoded)) }
    rangeCompactions = try export.metadata(RangeCompaction.metadataKey)
    for record in EtcdKey.martletRecords {
      guard let value = try export.metadata(record.metadataKey).flatMap(record.exported) else {
        continue
      }
      tables.append((Array(record.key.utf8), value))
    }
    (metadata, state) = try StoreSummary.position(path: path) { try export.metadata($0) }
    let users = try export.metadata(StoredMetadata.authKey)
    guard let auth = try? users.map({ try AuthState(decoding: $0) }) ?? AuthState() else {
      throw MigrationError.undecodable("users", in: path)
    }
    self.auth = auth
    var leases: [StoredLease] = []
    var areDecodable = true
    try export.forEachMetadata(prefix: LeaseRegistry.keyPrefix) { key, value in
      if let lease = StoredLease(key: key.dropFirst(LeaseRegistry.keyPrefix.count), value) {
        leases.append(lease)
      } else {
        areDecodable = false
      }
    }
    guard areDecodable else { throw MigrationError.undecodable("a lease", in: path) }
    leases.sort { $0.number < $1.number }
    self.leases = leases
  }

  typealias Record = (key: [UInt8], value: [UInt8])

  /// The records of a bucket other than that of the keys, without the first `count`. There may be more behind them unless
  /// there are none. `newest` is the newest revision that has a record.
  func records(of bucket: String, from count: Int, newest: Int64) -> [Record] {
    if bucket == EtcdBucket.lease {
      return leases.dropFirst(count).prefix(Self.leasesMax).map { lease in
        // Without the remaining time: etcd clears that only if its checkpoints are on, and otherwise renews the lease for no longer.
        let message = Leasepb.Lease(id: lease.id.rawValue, ttl: lease.grantedSeconds)
        return (etcdBytes(lease.number), message.encoded())
      }
    }
    return count == 0 ? records(of: bucket, newest: newest) : []
  }

  private func records(of bucket: String, newest: Int64) -> [Record] {
    switch bucket {
    case EtcdBucket.auth:
      return [
        (Array(EtcdKey.authEnabled.utf8), [auth.isEnabled ? 1 : 0]),
        (Array(EtcdKey.authRevision.utf8), etcdBytes(auth.revision)),
      ]
    case EtcdBucket.authRoles:
      return auth.roles.map { ($0.name, Authpb.Role($0).encoded()) }
    case EtcdBucket.authUsers:
      return auth.users.map { ($0.name, Authpb.User($0).encoded()) }
    case EtcdBucket.members:
      let members = metadata?.members.members ?? []
      return members.map { (Array("\($0.id)".utf8), EtcdMember($0).encoded) }
        .sorted { $0.key.lexicographicallyPrecedes($1.key) }
    case EtcdBucket.meta: return meta(newest: newest)
    default: return []
    }
  }

  private func meta(newest: Int64) -> [Record] {
    func revision(_ main: Int64) -> [UInt8] { EtcdRevision(ChangeRevision(main: main, sub: 0)).key }
    // etcd cannot compact a range. It must not serve old revisions with some of their keys missing.
    let ranges: [RangeCompaction] = rangeCompactions.flatMap(RangeCompaction.decoded) ?? []
    let compacted: Int64 = ranges.filter { $0.revision > 0 }.reduce(state.compacted) {
      max($0, $1.revision)
    }
    // etcd 3.4.23 continues after the newest record or the finished compaction, whichever is higher.
    // When a compaction is only scheduled, etcd would therefore begin below the compacted revision. To
    // prevent that, it is written as finished. This does no harm: etcd's next compaction removes what
    // this one left.
    let finished = newest < compacted ? compacted : state.compactionFinished
    let applied = metadata?.applied
    var records: [Record] = []
    if let confState = applied?.confState {
      records.append((Array(EtcdKey.confState.utf8), EtcdConfState(confState).encoded))
    }
    let index = etcdBytes(applied?.index.rawValue ?? 0)
    records.append((Array(EtcdKey.consistentIndex.utf8), index))
    if finished >= 0 {
      records.append((Array(EtcdKey.finishedCompaction.utf8), revision(finished)))
    }
    if let rangeCompactions {
      records.append((Array(EtcdKey.rangeCompactions.utf8), rangeCompactions))
    }
    if compacted >= 0 {
      records.append((Array(EtcdKey.scheduledCompaction.utf8), revision(compacted)))
    }
    if finished < compacted, state.compacted < compacted {
      let own: [UInt8] = index + etcdBytes(UInt64(bitPattern: state.compacted))
      records.append((Array(EtcdKey.wholeCompaction.utf8), own))
    }
    records.append((Array(EtcdKey.term.utf8), etcdBytes(applied?.term.rawValue ?? 0)))
    return (records + tables).sorted { $0.key.lexicographicallyPrecedes($1.key) }
  }
}

extension StoredLease {
  /// The number that is its key in etcd's database.
  fileprivate var number: UInt64 { UInt64(bitPattern: id.rawValue) }
}
