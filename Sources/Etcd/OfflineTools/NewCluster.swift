import MartletAuth
import MartletBase
import MartletCrypto
import MartletEtcdFiles
import MartletInternalProto
import MartletMVCC
import MartletMemberFiles
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletStorage

/// The changes that turn a Martlet store into that of a founding member of a new cluster.
///
/// The new cluster keeps the clock, so that the times of revisions never decrease, and begins its own history.
struct NewCluster {
  let identity: DirectoryIdentity
  /// The entry after which the log begins.
  let mark: LogMark
  let metadata: MetadataChanges
  let summary: RestoreSummary

  /// `path` names the store in errors. A store from a backup has a `position`, and the `highest` revision in that backup.
  /// Throws `MigrationError` or `StorageError`.
  init(
    from store: LMDBStorage,
    at position: StreamPosition? = nil,
    highest: Revision? = nil,
    path: String,
    _ plan: MemberPlan,
    keepsMembers: Bool
  ) throws {
    let found = try StoreSummary(reading: store, path: path)
    let (founders, own) =
      try keepsMembers
      ? plan.kept(found.metadata?.members.members ?? [])
      : plan.founders(credentials: store.metadata(Martletpb.CredentialTable.metadataKey))
    guard let stored = found.metadata else {
      throw MigrationError.file(path: path, reason: "the snapshot has no applied index")
    }
    var state = found.state
    let table: MemberTable =
      try position.map { try founders.tied(to: [$0.index.rawValue, $0.hash], plan) }
      ?? founders.tied(toSnapshotAt: stored.applied.index.rawValue, plan)
    try state.bump(by: plan.bumpsRevisionBy, compacts: plan.marksCompacted)
    var mark = stored.applied
    // The log begins after index 1 at least, so that a member without this data must get a snapshot
    // first.
    mark.index = max(mark.index, LogIndex(1))
    mark.term = max(mark.term, Term(1))
    mark.confState = table.confState
    var metadata = StoredMetadata(applied: mark, members: table).encoded()
    metadata.append((StoredState.key, state.encoded()))
    for key in StoredMetadata.keysOfOneCluster { metadata.append((key, nil)) }
    if plan.raisesRevision {
      metadata += RevisionRaise.request(beyond: highest ?? Revision(state.current))
    }
    if !keepsMembers { metadata += try Self.releasingFlagSettings(in: store) }
    self.mark = mark
    self.metadata = metadata
    identity = DirectoryIdentity(memberID: own, clusterID: table.clusterID)
    summary = RestoreSummary(
      revision: state.current,
      compacted: state.compacted,
      revisionCount: nil,
      leaseCount: found.leaseCount,
      userCount: found.auth.users.count,
      roleCount: found.auth.roles.count,
      isAuthEnabled: found.auth.isEnabled,
      clusterID: table.clusterID,
      memberID: own,
      memberCount: table.members.count,
      alarmCount: found.alarms.alarms.count
    )
  }

  /// Gives the settings that come from flags an owner that is no member. A restored member can have the ID of their
  /// owner without its flags, and would then unset them.
  static func releasingFlagSettings(in store: LMDBStorage) throws -> MetadataChanges {
    guard let bytes = try store.metadata(SettingTable.metadataKey),
      var table = try? Martletpb.SettingTable(decoding: bytes)
    else { return [] }
    let owned: [Int] = table.settings.indices.filter { table.settings[$0].flagOwner != 0 }
    for index in owned { table.settings[index].flagOwner = .max }
    return owned.isEmpty ? [] : [(SettingTable.metadataKey, table.encoded())]
  }
}

extension MemberTable {
  /// A single member needs no other to agree with it, and gets the same cluster ID as from etcdutl.
  func tied(toSnapshotAt index: UInt64, _ plan: MemberPlan) throws -> MemberTable {
    members.count == 1 ? self : try tied(to: [index], plan)
  }

  /// This table's members, under a cluster ID that identifies the restored state too. Members that have restored different
  /// states thus reject each other, and so do those of the old cluster.
  fileprivate func tied(to state: [UInt64], _ plan: MemberPlan) throws -> MemberTable {
    var digest = Digest(.sha256)
    let bump: UInt64 = plan.raisesRevision ? .max : plan.bumpsRevisionBy
    for number in [clusterID.rawValue] + state + [bump] {
      withUnsafeBytes(of: number.bigEndian) { digest.add($0) }
    }
    let id = digest.value.prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
    var table = MemberTable(clusterID: ClusterID(id))
    for member in members { try table.add(member) }
    return table
  }
}

extension StoredState {
  mutating func bump(by count: UInt64, compacts: Bool) throws(MigrationError) {
    guard advance(by: count, compacts: compacts) else {
      throw .flags("--bump-revision: the resulting revision is too large")
    }
  }
}
