package import MartletBase
import MartletLease
package import MartletLog
package import MartletMVCC
import MartletMembership
package import MartletRaft
package import MartletStorage

/// The state that a starting member has read from its files.
package struct RecoveredMember<Files: FileSystem> {
  package let memberID: MemberID
  package let store: Store
  /// The memtables in front of the store's file.
  package let storage: TieredStorage
  package let log: SegmentedLog<Files>
  /// Whether the log was created now.
  package let isLogNew: Bool
  /// The store's metadata about the log and the cluster.
  package let metadata: StoredMetadata
  /// The state that Raft starts from.
  package var restored: RestoredState
  let leases: LeaseRegistry

  /// Puts together what `SegmentedLog.open` returned and what is in the store's file, `base`. A member without data
  /// starts from `origin`. That is stored only now, when the log exists, so that a log that is lost later is noticed.
  ///
  /// A member under repair passes its `repair` state at every start, and `StoredMetadata(joining:)` as its origin. The
  /// member table in it need only have the cluster ID.
  ///
  /// Throws `Recovery.Failure` when the two do not fit together, and the errors of both.
  package init(
    _ open: @autoclosure () throws -> (log: SegmentedLog<Files>, recovered: RecoveredLog),
    over base: any RevisionStorage,
    of memberID: MemberID,
    origin: StoredMetadata?,
    repair: RepairState? = nil
  ) throws {
    self.memberID = memberID
    storage = TieredStorage(over: base)
    leases = LeaseRegistry()
    try leases.restore(from: storage)
    store = try Store(storage: storage, leases: leases)
    // Opening writes to the log, which a member with a damaged store must leave as it is.
    let opened = try open()
    log = opened.log
    isLogNew = opened.recovered.isNew
    if let stored = try StoredMetadata({ try base.metadata($0) }) {
      guard !isLogNew else { throw Recovery.Failure.noLog }
      metadata = stored
    } else {
      guard let origin else { throw isLogNew ? Recovery.Failure.noData : .noStore }
      try base.commit(RevisionBatch(metadata: origin.encoded()))
      metadata = origin
    }
    guard !metadata.members.isRemoved(memberID) else { throw Recovery.Failure.removed }
    let cutsLog: Bool
    (restored, cutsLog) = try Recovery.restore(
      log: opened.recovered,
      applied: metadata.applied,
      installed: base.metadata(StoredMetadata.installKey).map { try LogMark(decoding: $0) }
    )
    restored.repair = repair
    guard cutsLog else { return }
    try log.append(Recovery.logCut(restored, applied: metadata.applied))
    try log.sync()
  }

  /// Removes all other members from the cluster, and begins a new history for backups, by entries that it appends to
  /// the log. Returns the number of membership changes.
  /// Throws `Recovery.NewClusterFailure`, or the log's error.
  package mutating func forceNewCluster() throws -> Int {
    let commit = restored.hardState.commit
    let stored = try storage.base.metadata(HistoryID.metadataKey).flatMap(HistoryID.init(decoding:))
    // First, so that an interrupted attempt cannot leave the member alone in the old history.
    let history = Recovery.beginHistory(.random(), replacing: stored, &restored)
    let added = try Recovery.forceNewCluster(of: memberID, members: metadata.members, &restored)
    // An interrupted attempt may have written all entries, but not the commit index.
    guard !added.isEmpty || restored.hardState.commit > commit else { return 0 }
    let batch = LogBatch()
    if let history { ReplicaMachine.append(history, to: batch) }
    for entry in added { ReplicaMachine.append(entry, to: batch) }
    batch.append(hardState: restored.hardState)
    try log.append(batch)
    try log.sync()
    return added.count
  }

  /// Whether the log has a change of the settings that the store lacks.
  package var replaysSettings: Bool {
    restored.entries.contains { entry in
      guard entry.index > restored.applied, case .normal(let bytes) = entry.payload else {
        return false
      }
      return bytes.withUnsafeBytes { InternalRequest($0, epoch: 0).operation == .setSetting }
    }
  }

  /// Makes the replica, once. `seed` decides Raft's random timeouts.
  package func makeMachine(
    _ configuration: ReplicaConfiguration,
    seed: UInt64
  ) throws -> ReplicaMachine {
    let machine = try ReplicaMachine(
      configuration,
      store: store,
      tables: ReplicatedTables(reading: storage.base, members: metadata.members, leases: leases),
      restored: restored,
      appliedTerm: metadata.applied.term,
      seed: seed
    )
    if let installed = try storage.base.metadata(StoredMetadata.installKey) {
      machine.sourceSnapshot.noteInstalled(at: try LogMark(decoding: installed).index)
    }
    return machine
  }
}
