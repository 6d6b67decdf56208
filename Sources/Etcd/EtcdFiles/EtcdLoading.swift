package import MartletAuth
import MartletBase
package import MartletBoltFile
import MartletInternalProto
import MartletLease
package import MartletMVCC
package import MartletMembership
import MartletProto
package import MartletRaft
import MartletReplica
package import MartletStorage

/// Copies the content of an etcd database to an empty store: keys with their history, leases, users and
/// roles. Downgrades are left out, and alarms in a new cluster. The caller provides the members.
package struct EtcdLoading {
  /// See `MemberPlan` for this and the next property.
  package var bumpsRevisionBy: UInt64 = 0
  package var marksCompacted = false

  /// The last entry that is applied in the database, when the member goes on from there with its cluster. The
  /// alarms are copied then, too. Nil for a new cluster.
  package var continuesAt: LogMark?

  private let content: EtcdContent
  private let file: BoltFile?
  private let path: String

  /// The most leases that are written in one transaction.
  private static let leasesMax = 10_000

  /// A summary of the data written to the store.
  package struct Loaded {
    /// The last log entry that the store includes. The member's log begins after it.
    package var mark: LogMark
    package var state: StoredState
    package var revisionCount: Int
    package var auth: AuthState
    var alarms: AlarmTable
  }

  /// `file` is nil for an empty database. `path` is only used in errors.
  package init(_ content: EtcdContent, in file: BoltFile?, path: String) {
    self.content = content
    self.file = file
    self.path = path
  }

  /// Throws `MigrationError`, `StorageError` or `BoltError`. The store must not be used after an error.
  package func run(
    into base: LMDBStorage,
    members: MemberTable,
    _ report: @escaping ProgressReport
  ) throws -> Loaded {
    let auth = try self.auth()
    // A lease is identified by the index of the log entry that granted it. So each lease gets an index
    // of its own, and the log begins after all of them. It begins after index 1 at least, so that a
    // member without this data must get a snapshot first.
    let mark =
      continuesAt
      ?? LogMark(
        index: LogIndex(max(content.consistentIndex, UInt64(content.leases.count), 1)),
        term: Term(max(content.term, 1)),
        confState: members.confState
      )
    var keys = EtcdKeys(file: file, content: content, path: path)
    try keys.load(into: TieredStorage(over: base), report)
    var state = keys.state
    guard state.advance(by: bumpsRevisionBy, compacts: marksCompacted) else {
      throw MigrationError.flags("--bump-revision: the resulting revision is too large")
    }
    try writeLeases(to: base)
    var metadata = StoredMetadata(applied: mark, members: members).encoded()
    metadata.append((StoredState.key, state.encoded()))
    metadata += try ownRecords()
    if !auth.users.isEmpty || !auth.roles.isEmpty || auth.revision > AuthState.firstRevision {
      metadata.append((StoredMetadata.authKey, auth.encoded()))
    }
    if continuesAt != nil {
      metadata.append((AlarmTable.metadataKey, alarms().encoded()))
      metadata.append((StateHash.takenOverKey, [1]))
    }
    try base.commit(RevisionBatch(metadata: metadata))
    return Loaded(
      mark: mark,
      state: state,
      revisionCount: keys.revisionCount,
      auth: auth,
      alarms: alarms()
    )
  }

  /// The records that only Martlet writes into a snapshot, with the lowest feature level that has them. Members that
  /// restore one snapshot must store the same level, whichever release they run. Their leader raises it.
  private func ownRecords() throws(MigrationError) -> MetadataChanges {
    var records: MetadataChanges = []
    var level: FeatureLevel?
    if let ranges = content.rangeCompactions {
      records.append((RangeCompaction.metadataKey, ranges))
      level = FeatureLevel(2)
    }
    // A take-over drops the tables: a limit, for example, could reject writes in etcd's log that etcd has acknowledged.
    for record in EtcdKey.martletRecords where continuesAt == nil {
      guard let value = content.tables[record.key] else { continue }
      guard record.isValid(value) else { throw .undecodable(record.subject, in: path) }
      records.removeAll { $0.key == record.metadataKey }
      records.append((record.metadataKey, value))
      level = max(level ?? record.level, record.level)
    }
    if let level {
      records.append((FeatureLevel.Requirement.metadataKey, level.requirement.encoded()))
    }
    return records
  }

  private func auth() throws(MigrationError) -> AuthState {
    do throws(DecodeError) {
      return try AuthState(
        importing: content.users,
        roles: content.roles,
        isEnabled: content.isAuthEnabled,
        revision: content.authRevision
      )
    } catch {
      throw .file(
        path: path,
        reason: "a user or role has an empty or duplicate name, or a permission of an unknown type"
      )
    }
  }

  private func alarms() -> AlarmTable {
    var table = AlarmTable()
    for alarm in content.alarms {
      _ = table.raise(AlarmTable.Alarm(MemberID(alarm.memberID), alarm.alarm))
    }
    return table
  }

  private func writeLeases(to base: LMDBStorage) throws(StorageError) {
    var changes: MetadataChanges = []
    for (place, lease) in content.leases.enumerated() {
      let stored = StoredLease(
        id: LeaseID(lease.id),
        grantedSeconds: lease.ttl,
        remainingSeconds: lease.remainingTTL,
        grantedAt: continuesAt == nil
          ? LogIndex(UInt64(place + 1)) : StoredLease.takenOver + UInt64(place)
      )
      changes.append((LeaseRegistry.metadataKey(stored.grantedAt), stored.encoded()))
      if changes.count == Self.leasesMax {
        try base.commit(RevisionBatch(metadata: changes))
        changes = []
      }
    }
    try base.commit(RevisionBatch(metadata: changes))
  }
}
