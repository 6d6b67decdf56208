import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC
import MartletProto
import MartletReplica
import MartletStorage

/// Applies the entries that etcd's database lacks by etcd's rules, as etcd does when it restarts.
///
/// Permissions and alarms decide whether an entry has an effect, and Martlet's rules for both differ from etcd's. So
/// committed entries are applied to the store here. Uncommitted ones are applied in memory only, to find out which of
/// them etcd would reject; the cluster decides later whether they are committed.
final class EtcdReplay {
  /// The effect of an entry cannot be determined, or cannot be reproduced.
  struct AmbiguousEntry: Error, CustomStringConvertible {
    var index: LogIndex
    var subject: String

    var description: String {
      "cannot determine the effect of entry \(index), which is not in etcd's database yet: it is "
        + subject
    }
  }

  private(set) var auth: AuthState
  private var alarms: AlarmTable
  private let store: Store
  private let leases = LeaseRegistry()
  private let release: EtcdRelease
  private let translation: EtcdTranslation
  private let arena = Arena()
  private var response = ByteWriter()
  /// The entry that is being applied, and whether it is known to be committed.
  private var index = LogIndex.zero
  private var isCommitted = true
  /// A grant of an empty key range, which only older patch releases accept. It is applied, and counts as confirmed once
  /// a later request carries the auth revision that results from it.
  private var unconfirmedGrant: LogIndex?
  /// Whether both kinds of alarm have been active together since there was none. Before 3.6, the alarm that etcd
  /// enforces then depends on when it was restarted.
  private var areAlarmsMixed: Bool

  /// The memtable is flushed when it has this many bytes.
  private static let memtableBytesMax = 8 << 20
  /// etcd's sort keeps the order of permissions with equal keys only in lists up to this length.
  private static let stableSortCountMax = 12

  var revision: Int64 { store.currentRevision.rawValue }
  /// The number of revisions of keys that the replay has added.
  var changeCount: Int { store.statistics.puts + store.statistics.deletes }
  var leaseCount: Int { leases.count }

  /// `base` has the content of etcd's database. Throws `StorageError`.
  init(
    over base: LMDBStorage,
    _ loaded: EtcdLoading.Loaded,
    release: EtcdRelease,
    _ translation: EtcdTranslation
  ) throws {
    let storage = TieredStorage(over: base)
    try leases.restore(from: storage)
    store = try Store(storage: storage, leases: leases)
    auth = loaded.auth
    alarms = loaded.alarms
    areAlarmsMixed = loaded.alarms.hasNoSpace && loaded.alarms.hasCorruption
    self.release = release
    self.translation = translation
  }

  /// Applies the next entry. Returns false if etcd rejects it for lack of permission or because of an alarm.
  ///
  /// Throws `AmbiguousEntry`, `DecodeError` or `StorageError`.
  func apply(_ entry: EtcdEntry, isCommitted: Bool) throws -> Bool {
    guard entry.type == EtcdEntry.normalType,
      case .operation(let operation, let content, let proposer) = try EtcdRequest(entry.data)
    else { return true }
    index = entry.index
    self.isCommitted = isCommitted
    if proposer.authRevision == auth.revision { unconfirmedGrant = nil }
    arena.reset()
    guard try passesAlarms(operation, content), try isPermitted(operation, content, proposer) else {
      return false
    }
    guard let request = try translation.request(operation, content, in: entry) else { return true }
    store.beginBatch()
    do {
      defer { store.endBatch() }
      try request.withUnsafeBytes { try execute(operation, $0) }
    }
    if isCommitted, store.activeBytes >= Self.memtableBytesMax { try flush([]) }
    return true
  }

  /// Stores the state. To be called after the last committed entry.
  func save() throws(StorageError) {
    var metadata: MetadataChanges = [
      (StoredMetadata.authKey, auth.encoded()), (AlarmTable.metadataKey, alarms.encoded()),
    ]
    leases.takeChanges { metadata.append((LeaseRegistry.metadataKey($0), $1?.encoded())) }
    try flush(metadata)
  }

  /// To be called after the last entry.
  func finish() throws(AmbiguousEntry) {
    guard let unconfirmedGrant else { return }
    throw AmbiguousEntry(index: unconfirmedGrant, subject: "a permission for an empty key range")
  }

  private func flush(_ metadata: MetadataChanges) throws(StorageError) {
    guard let job = store.seal(metadata: metadata) else { return }
    try job.run()
    store.finish(job)
  }

  private func ambiguity(_ subject: String) -> AmbiguousEntry {
    AmbiguousEntry(index: index, subject: subject)
  }

  // MARK: Checks

  private func passesAlarms(
    _ operation: ReplicatedOperation,
    _ request: UnsafeRawBufferPointer
  ) throws -> Bool {
    guard alarms.hasNoSpace || alarms.hasCorruption,
      [.put, .deleteRange, .txn, .compaction, .leaseGrant, .leaseRevoke].contains(operation)
    else { return true }
    if areAlarmsMixed, release < .minor6 {
      throw ambiguity("a write while both NOSPACE and CORRUPT alarms are active")
    }
    if alarms.hasCorruption { return false }
    guard operation == .txn else { return operation != .put && operation != .leaseGrant }
    let txn = try Etcdserverpb.TxnRequest.View(decoding: request, in: arena)
    // etcd does not look for puts in nested transactions; Martlet does.
    for branch in [txn.success, txn.failure] {
      for step in branch {
        if case .requestPut = step.request { return false }
      }
    }
    if !isCommitted, WriteCost.bytes(of: txn) > 0 {
      throw ambiguity("an uncommitted put in a nested transaction during a NOSPACE alarm")
    }
    return true
  }

  private func isPermitted(
    _ operation: ReplicatedOperation,
    _ request: UnsafeRawBufferPointer,
    _ proposer: Proposer
  ) throws -> Bool {
    // Enabling it again changes nothing, for any user. The database of 3.4 can have that entry and
    // not its index.
    guard auth.isEnabled, operation != .authEnable else { return true }
    func permits(isStrict: Bool) throws -> Bool {
      try EtcdPermissions(
        of: proposer,
        in: auth,
        leases: leases,
        release: release,
        isStrict: isStrict
      ).permits(operation, request, in: arena)
    }
    if try permits(isStrict: true) { return true }
    if try permits(isStrict: false) {
      throw ambiguity("a request that only some patch releases of etcd permit")
    }
    // Before 3.6, etcd checks no permissions from the moment an alarm is raised until it restarts.
    if release < .minor6, alarms.hasNoSpace || alarms.hasCorruption {
      throw ambiguity("a request without permission during an alarm")
    }
    return false
  }

  // MARK: Effects

  /// A request that fails here fails in etcd too, and changes nothing.
  private func execute(_ operation: ReplicatedOperation, _ request: UnsafeRawBufferPointer) throws {
    let header = ResponseHeader(clusterID: ClusterID(0), memberID: .none, raftTerm: .zero)
    response.removeAll()
    switch operation {
    case .put:
      let put = try Etcdserverpb.PutRequest.View(decoding: request, in: arena)
      _ = try? store.put(put, header: header, reply: &response, pairBytesMax: nil)
    case .deleteRange:
      let delete = try Etcdserverpb.DeleteRangeRequest.View(decoding: request, in: arena)
      _ = try? store.deleteRange(delete, header: header, reply: &response, pairBytesMax: nil)
    case .txn:
      let txn = try Etcdserverpb.TxnRequest.View(decoding: request, in: arena)
      _ = try? store.txn(txn, header: header, reply: &response, pairBytesMax: nil)
    case .compaction:
      let revision = try Etcdserverpb.CompactionRequest(decoding: request).revision
      try? store.compact(Revision(revision))
    case .leaseGrant:
      let grant = try Etcdserverpb.LeaseGrantRequest(decoding: request)
      _ = try? leases.grant(LeaseID(grant.id), seconds: grant.ttl, at: index, now: 0)
    case .leaseRevoke:
      let revoke = try Etcdserverpb.LeaseRevokeRequest(decoding: request)
      guard let keys = leases.revoke(LeaseID(revoke.id)) else { return }
      keys.withKeys { store.delete($0) }
    case .leaseCheckpoint:
      for checkpoint in try Etcdserverpb.LeaseCheckpointRequest(decoding: request).checkpoints {
        leases.checkpoint(LeaseID(checkpoint.id), remainingSeconds: checkpoint.remainingTTL)
      }
    case .alarm:
      try changeAlarm(try Etcdserverpb.AlarmRequest(decoding: request))
    case .authRoleGrantPermission:
      try grantPermission(request)
    case .authRoleRevokePermission:
      try revokePermission(request)
    default:
      guard operation.changesAuth else { return }
      // etcd may have applied a request that Martlet cannot decode, so a `DecodeError` is passed on.
      do { try auth.apply(operation, request) } catch is AuthError {}
    }
  }

  private func changeAlarm(_ request: Etcdserverpb.AlarmRequest) throws(AmbiguousEntry) {
    let alarm = AlarmTable.Alarm(MemberID(request.memberID), request.alarm)
    if request.action == .activate, !alarms.raise(alarm) {
      throw ambiguity("an alarm that exceeds the maximum number of alarms")
    }
    if request.action == .deactivate { _ = alarms.disarm(alarm) }
    if alarms.hasNoSpace == alarms.hasCorruption { areAlarmsMixed = alarms.hasNoSpace }
  }

  private func grantPermission(_ request: UnsafeRawBufferPointer) throws {
    let grant = try Etcdserverpb.AuthRoleGrantPermissionRequest(decoding: request)
    let name = AuthName(grant.name.utf8)
    guard let message = grant.perm, let role = auth.role(name) else { return }
    guard let permission = try? Permission(message) else {
      throw ambiguity("a permission of an unknown type")
    }
    if !permission.isValid {
      guard release < .minor6 else { return }
      unconfirmedGrant = unconfirmedGrant ?? index
    }
    let keys = role.permissions.map(\.key) + [permission.key]
    var ours = auth
    try? ours.grant(permission, to: name)
    try auth.grantAsEtcd(permission, to: name)
    if keys.count > Self.stableSortCountMax, auth.role(name)?.permissions.count == keys.count,
      Set(keys).count < keys.count
    {
      throw ambiguity("a grant to a large role that has several permissions for one key")
    }
    if !isCommitted, ours != auth {
      throw ambiguity("an uncommitted grant of a duplicate or empty permission")
    }
  }

  private func revokePermission(_ request: UnsafeRawBufferPointer) throws {
    let revoke = try Etcdserverpb.AuthRoleRevokePermissionRequest(decoding: request)
    let name = AuthName(revoke.role.utf8)
    var ours = auth
    try? ours.revoke(key: revoke.key, rangeEnd: revoke.rangeEnd, from: name)
    try? auth.revokeAsEtcd(key: revoke.key, rangeEnd: revoke.rangeEnd, from: name)
    if !isCommitted, ours != auth {
      throw ambiguity("an uncommitted revocation of a duplicate permission")
    }
  }
}
