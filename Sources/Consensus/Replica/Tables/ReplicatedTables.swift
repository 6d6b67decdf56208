package import MartletAuth
package import MartletBase
package import MartletInternalProto
package import MartletLease
package import MartletMVCC
package import MartletMembership
package import MartletProto
package import MartletStorage

/// The replicated state beside the key-value store. Like the store it is changed by the log alone, and
/// its durable form is written in the store's transactions.
///
/// A new table needs its type, and here a property and a line in `records`. Other threads see all tables
/// as soon as the entry that changed one of them is applied (`ReplicaMachine.tablesChanged`).
package struct ReplicatedTables: Sendable {
  package var members: MemberTable { didSet { version += 1 } }
  package var auth = AuthState() { didSet { version += 1 } }
  package var alarms = AlarmTable() { didSet { version += 1 } }
  /// The comparison that has raised the CORRUPT alarm for the whole cluster, so that a later leader can pursue it.
  package var mismatch: Etcdserverpb.CorruptionReport? { didSet { version += 1 } }
  package var downgrade: DowngradeJob? { didSet { version += 1 } }
  package var featureLevel = FeatureLevel.initial { didSet { version += 1 } }
  /// Nil until the cluster makes its first backup.
  package var history: HistoryID? { didSet { version += 1 } }
  /// The verification state of that backup; see `BackupLedger`.
  package var backup: Martletpb.BackupRecord? { didSet { version += 1 } }
  /// The authorities, certificates and tokens of a managed cluster.
  package var credentials = Martletpb.CredentialTable() { didSet { version += 1 } }
  /// The store has a copy, which it reads from the same record; see `Store.setLimits`.
  package var limits = LimitTable() { didSet { version += 1 } }
  package var settings = SettingTable() { didSet { version += 1 } }
  /// Whether this cluster has set `backup-url` itself. A new cluster inherits the setting, but not this.
  package var ownsBackup = false { didSet { version += 1 } }
  package var setbacks = ClockSetbacks() { didSet { version += 1 } }
  /// Grows with each change of the tables above.
  package private(set) var version = 0

  /// Shared with the threads that renew leases. A flush stores only those that have changed; see
  /// `LeaseRecords`.
  package private(set) var leases: LeaseRegistry

  /// The hash of what the log changed beside the store; see `StateHash`.
  package var hash: UInt32 = 0
  /// The latest time in the applied entries. It never goes back, even when a leader's clock does.
  package var clock = Timestamp.unknown
  package var terms = TermHistory()
  /// False until the entry `baseline`, when the members' data comes from an etcd.
  package var isComparable = true
  /// The highest revision that was known to be used when this cluster was restored; see `RevisionRaise`. It never changes.
  package private(set) var usedRevision: Revision?

  package init(members: MemberTable, leases: LeaseRegistry = LeaseRegistry()) {
    self.members = members
    self.leases = leases
  }

  /// How a table is stored. The member table is part of `StoredMetadata`.
  private struct Record: Sendable {
    let key: String
    /// The record of the first tables, if it differs from that of the second.
    let change: @Sendable (ReplicatedTables, ReplicatedTables) -> MetadataChanges
    let read: @Sendable ([UInt8], inout ReplicatedTables) throws -> Void

    init<Table: Equatable & Sendable>(
      _ key: String,
      _ table: any WritableKeyPath<ReplicatedTables, Table> & Sendable,
      _ encode: @escaping @Sendable (Table) -> [UInt8]?,
      _ decode: @escaping @Sendable ([UInt8]) throws -> Table
    ) {
      self.key = key
      change = { new, old in
        new[keyPath: table] == old[keyPath: table] ? [] : [(key, encode(new[keyPath: table]))]
      }
      read = { bytes, tables in tables[keyPath: table] = try decode(bytes) }
    }
  }

  private static let records = [
    // First, because the other records of a higher level may not be readable.
    Record(
      FeatureLevel.Requirement.metadataKey,
      \.featureLevel,
      { $0.requirement.encoded() },
      { bytes in
        let stored = try FeatureLevel.Requirement(decoding: bytes)
        guard stored.level <= .supported else { throw ReplicaFailure.unsupportedLevel(stored) }
        return stored.level
      }
    ),
    Record(StoredMetadata.authKey, \.auth, { $0.encoded() }, { try AuthState(decoding: $0) }),
    Record(AlarmTable.metadataKey, \.alarms, { $0.encoded() }, { try AlarmTable(decoding: $0) }),
    Record(
      Etcdserverpb.CorruptionReport.metadataKey,
      \.mismatch,
      { $0?.encoded() },
      { try Etcdserverpb.CorruptionReport(decoding: $0) }
    ),
    Record(
      DowngradeJob.metadataKey,
      \.downgrade,
      { DowngradeJob.encoded($0) },
      { try DowngradeJob.decode($0) }
    ),
    Record(HistoryID.metadataKey, \.history, { $0?.encoded() }, { HistoryID(decoding: $0) }),
    Record(
      Martletpb.BackupRecord.metadataKey,
      \.backup,
      { $0?.encoded() },
      { bytes in try bytes.withUnsafeBytes { try Martletpb.BackupRecord(decoding: $0) } }
    ),
    Record(
      Martletpb.CredentialTable.metadataKey,
      \.credentials,
      { $0.encoded() },
      { try Martletpb.CredentialTable(decoding: $0) }
    ),
    Record(LimitTable.metadataKey, \.limits, { $0.encoded() }, { try LimitTable(stored: $0) }),
    Record(
      SettingTable.metadataKey,
      \.settings,
      { $0.encoded() },
      { try SettingTable(stored: $0) }
    ),
    Record(SettingTable.backupOwnerKey, \.ownsBackup, { $0 ? [1] : nil }, { _ in true }),
    Record(Timestamp.metadataKey, \.clock, { $0.encoded() }, { Timestamp(decoding: $0) }),
    Record(
      ClockSetbacks.metadataKey,
      \.setbacks,
      { $0.encoded() },
      { ClockSetbacks(decoding: $0) }
    ),
    Record(TermHistory.metadataKey, \.terms, { $0.encoded() }, { TermHistory(decoding: $0) }),
    Record(StateHash.metadataKey, \.hash, { StateHash.encoded($0) }, { StateHash.decode($0) }),
    Record(
      RevisionRaise.metadataKey,
      \.usedRevision,
      { $0.map(RevisionRaise.encoded) },
      { RevisionRaise.decode($0) }
    ),
    Record(StateHash.takenOverKey, \.isComparable, { $0 ? nil : [1] }, { _ in false }),
  ]

  /// Reads the tables other than members and leases from `base`, as of its applied index. Throws
  /// `StorageError`, or the error of the type whose record cannot be decoded.
  package init(
    reading base: any RevisionStorage,
    members: MemberTable,
    leases: LeaseRegistry
  ) throws {
    self.init(members: members, leases: leases)
    for record in Self.records {
      if let bytes = try base.metadata(record.key) { try record.read(bytes, &self) }
    }
  }

  /// The records of the tables that differ from `old`.
  func changes(since old: ReplicatedTables) -> MetadataChanges {
    Self.records.flatMap { $0.change(self, old) }
  }

  /// Takes over the tables of a snapshot, which must not be used afterwards.
  mutating func install(_ new: ReplicatedTables) {
    leases.adopt(new.leases)
    let leases = leases
    let version = version
    self = new
    self.leases = leases
    self.version = version + 1
  }
}

extension LimitTable {
  fileprivate init(stored bytes: [UInt8]) throws(RequestError) {
    guard let table = LimitTable(decoding: bytes) else { throw .invalidLimit }
    self = table
  }
}
