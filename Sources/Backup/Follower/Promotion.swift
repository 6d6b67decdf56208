package import MartletBase
import MartletLease
import MartletLog
import MartletMVCC
package import MartletMembership
package import MartletRaft
import MartletReplica
package import MartletStorage

/// The decision to make a standby a cluster of one. It is recorded when the store holds all applied entries.
///
/// The stopped standby's store is converted first, and its log is then replaced. Both can be repeated after a crash.
package struct Promotion: Sendable {
  package let clusterID: ClusterID
  /// Unless this is 0, the history is also marked as compacted.
  package let revisionIncrease: UInt64

  package init(clusterID: ClusterID, revisionIncrease: UInt64) {
    self.clusterID = clusterID
    self.revisionIncrease = revisionIncrease
  }

  /// Makes all changes of the store in one transaction, unless an earlier attempt has. Returns its applied index.
  package func convert(
    _ base: any RevisionStorage,
    at path: String,
    to members: MemberTable
  ) throws -> LogMark {
    guard let stored = try StoredMetadata({ try base.metadata($0) }),
      var state = try base.metadata(StoredState.key).flatMap(StoredState.init(decoding:))
    else { throw StandbyError.invalidStore(path: path) }
    guard stored.members.clusterID != clusterID else { return stored.applied }
    guard state.advance(by: revisionIncrease, compacts: revisionIncrease > 0) else {
      throw StandbyError.revisionTooLarge
    }
    var mark = stored.applied
    mark.confState = ConfState(voters: members.voters.map(\.id))
    var changes = StoredMetadata(applied: mark, members: members).encoded()
    changes.append((StoredState.key, state.encoded()))
    for key in StoredMetadata.keysOfOneCluster { changes.append((key, nil)) }
    // Clients could not renew their leases while the primary was down, so checkpoints of the remaining time are dropped.
    let prefix = LeaseRegistry.keyPrefix
    try base.forEachMetadata(prefix: prefix) { key, value in
      guard var lease = StoredLease(key: key.dropFirst(prefix.count), value),
        lease.remainingSeconds != 0
      else { return }
      lease.remainingSeconds = 0
      changes.append((key, lease.encoded()))
    }
    try base.commit(RevisionBatch(metadata: changes))
    return mark
  }
}
