package import MartletBase
import MartletLease
package import MartletMVCC
import MartletMembership
import MartletProto
package import MartletRaft
package import MartletStorage

/// The state at which a replay ends.
package enum ReplayLimit: Hashable, Sendable, CustomStringConvertible {
  case index(LogIndex)
  /// The first state with this revision, which may lie among the lease expiries of one entry.
  case revision(Revision)
  /// The state after the last entry whose time is at most this.
  case time(Timestamp)

  package var description: String {
    switch self {
    case .index(let index): "log entry \(index)"
    case .revision(let revision): "revision \(revision)"
    case .time(let time): "the time \(time)"
    }
  }
}

/// Applies committed entries to a snapshot outside any cluster, with the code that members use.
package final class LogReplay {
  package let store: Store
  private let machine: ReplicaMachine
  /// Whether a limit may have ended the replay inside its last entry. No member has had that state.
  package private(set) var isInsideEntry = false
  /// The stamp of the first entry that a limit has excluded.
  package private(set) var excludedStamp: Timestamp?

  /// Entries about members must not concern the replay itself.
  private static let memberID = MemberID(UInt64.max)

  /// `base` is the storage in which `snapshot` was built. Throws `StorageError` or `RestoreError`.
  package convenience init(_ snapshot: ReceivedSnapshot, in base: any RevisionStorage) throws {
    let store = try Store(
      storage: TieredStorage(over: base),
      leases: snapshot.tables.leases,
      content: snapshot.content
    )
    try self.init(store, snapshot.tables, at: snapshot.mark)
  }

  /// Continues a copy of a member's store, which has `metadata`.
  package convenience init(_ metadata: StoredMetadata, in base: any RevisionStorage) throws {
    let storage = TieredStorage(over: base)
    let leases = LeaseRegistry()
    try leases.restore(from: storage)
    try self.init(
      Store(storage: storage, leases: leases),
      ReplicatedTables(reading: base, members: metadata.members, leases: leases),
      at: metadata.applied
    )
  }

  init(_ store: Store, _ tables: ReplicatedTables, at mark: LogMark) throws {
    self.store = store
    var restored = RestoredState(confState: mark.confState, applied: mark.index)
    restored.snapshotIndex = mark.index
    restored.snapshotTerm = mark.term
    restored.hardState = HardState(term: mark.term, vote: .none, commit: mark.index)
    machine = try ReplicaMachine(
      .init(memberID: Self.memberID, epoch: 0, loopCount: 0, name: "", clientURLs: []),
      store: store,
      tables: tables,
      restored: restored,
      appliedTerm: mark.term,
      seed: 0
    )
  }

  package var position: StreamPosition { machine.position }
  package var tables: ReplicatedTables { machine.tables }

  /// Whether so much is in memory that the owner must `seal` it.
  package var needsFlush: Bool {
    store.activeBytes >= machine.configuration.memtableBytesMax
      || machine.leases.changedCount >= machine.configuration.unstoredLeasesMax
  }

  /// Applies the entries that follow `position` as one batch. Returns false if `limit` excludes some of them.
  ///
  /// Throws `ReplicaFailure` for an entry that needs a later release, and `StorageError` if the store is damaged.
  package func apply(_ entries: [Entry], until limit: ReplayLimit) throws -> Bool {
    machine.context.revisionMax = if case .revision(let revision) = limit { revision } else { nil }
    var mark = machine.applied
    store.beginBatch()
    defer {
      store.endBatch()
      mark.confState = machine.confState
      machine.committed = ApplyQueue(after: mark)
    }
    for entry in entries {
      guard includes(entry, limit) else {
        excludedStamp = entry.stamp
        return false
      }
      try machine.apply(entry)
      if let error = store.damage.error { throw error }
      mark.index = entry.index
      mark.term = entry.term
      if limit == .revision(store.appliedRevision) { isInsideEntry = entry.expiresLeases }
    }
    return true
  }

  private func includes(_ entry: Entry, _ limit: ReplayLimit) -> Bool {
    switch limit {
    case .index(let index): entry.index <= index
    case .revision(let revision): store.appliedRevision < revision
    case .time(let time): entry.stamp <= time
    }
  }

  /// Applies the rest of a member's log, and writes the result. It includes the entries that the member does not know to be committed,
  /// because they may have been acknowledged. `beforeFlush` may throw to cancel.
  package func applyAndFlush(_ log: RestoredState, beforeFlush: () throws -> Void) throws {
    func flush() throws {
      try beforeFlush()
      guard let job = seal() else { return }
      try job.run()
      store.finish(job)
    }
    for entry in log.entries where entry.index > log.applied {
      _ = try apply([entry], until: .index(entry.index))
      if needsFlush { try flush() }
    }
    try flush()
  }

  /// Closes the memtable; nil if there is nothing to write. The job of the previous call must have finished.
  package func seal() -> FlushJob? {
    guard let flush = machine.seal() else { return nil }
    machine.flushed(to: flush.mark)
    return flush.job
  }
}

extension Entry {
  fileprivate var expiresLeases: Bool {
    guard case .normal(let bytes) = payload else { return false }
    return bytes.withUnsafeBytes { InternalRequest($0, epoch: 0).operation == .leaseMaintenance }
  }

  /// Whether the entry has more than the leader's stamp.
  package var hasRequest: Bool {
    guard case .normal(let bytes) = payload else { return false }
    return bytes.withUnsafeBytes { bytes in
      let request = InternalRequest(bytes, epoch: 0)
      return request.time == .unknown || request.operation != nil || request.unknownField != nil
    }
  }
}
