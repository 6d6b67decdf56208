import MartletBase
package import MartletEtcdFiles
package import MartletMembership

/// Decides from which snapshot a member returns to etcd. It has no I/O.
///
/// This is an election: a member accepts only a log that is at least as new as its own, and etcd has a quorum only if a majority
/// has accepted the same one. So no acknowledged write is lost, even if snapshots are outdated or members see different ones.
package struct ReturnChoice {
  package struct Candidate: Sendable {
    package let origin: SnapshotOrigin
    package let members: [Member]

    package init(origin: SnapshotOrigin, members: [Member]) {
      self.origin = origin
      self.members = members
    }
  }

  /// The server whose files the member's directory has.
  package enum Server: Sendable {
    case martlet
    case etcd
    /// An earlier return has written them, and etcd has had no leader since.
    case unusedEtcd
  }

  /// Nil if the directory has been returned already.
  package let snapshot: SnapshotOrigin?

  /// `own` describes the member's directory. `absent` has the names or IDs of the members whose logs do not count.
  package init(
    among all: [Candidate],
    absent: [String],
    own: SnapshotOrigin,
    server: Server
  ) throws(MigrationError) {
    if server == .etcd, all.contains(where: { $0.origin.nextClusterID == own.clusterID }) {
      snapshot = nil
      return
    }
    // Such a directory has lost the ID of its former cluster. Logs only grow from one return to the next.
    let cluster: ClusterID? =
      server == .unusedEtcd ? Self.newest(all)?.origin.clusterID : own.clusterID
    let related: [Candidate] = all.filter { $0.origin.clusterID == cluster }
    guard let known = Self.newest(related)?.members else {
      throw .flags(
        "there is no snapshot of this member's cluster \(own.clusterID); run `martletutl migrate "
          + "to-etcd save` on every member, and collect the files"
      )
    }
    let excluded: [MemberID] = try absent.map { name throws(MigrationError) in
      guard let member = known.first(where: { $0.name == name || "\($0.id)" == name }) else {
        throw .flags("--absent: the cluster has no member \(name)")
      }
      return member.id
    }
    let present: [Candidate] = related.filter { !excluded.contains($0.origin.memberID) }
    if server == .martlet { try Self.checkHistory(of: present.map(\.origin), own: own) }
    guard let chosen = Self.newest(present) else { throw .flags("--absent excludes all snapshots") }
    try Self.checkVoters(of: chosen, present: present.map(\.origin.memberID), excluded: excluded)
    guard chosen.members.contains(where: { $0.id == own.memberID }) else {
      throw .flags("this member, \(own.memberID), is not in the member list of the newest snapshot")
    }
    guard excluded.contains(own.memberID) || !own.isNewer(than: chosen.origin) else {
      throw .flags(
        "this member's log is newer than all snapshots, so they may lack acknowledged writes; stop "
          + "all members, and run `martletutl migrate to-etcd save` on each again"
      )
    }
    snapshot = chosen.origin.nextClusterID == own.clusterID ? nil : chosen.origin
  }

  /// Throws if the snapshots are left from another cluster with the same IDs, as after a rehearsal.
  static func checkHistory(of saved: [SnapshotOrigin], own: SnapshotOrigin) throws(MigrationError) {
    guard saved.contains(where: own.contradicts) else { return }
    throw .flags(
      "the snapshots are from another history of this cluster; run `martletutl migrate to-etcd save` "
        + "on every member with a new, empty directory"
    )
  }

  private static func newest(_ candidates: [Candidate]) -> Candidate? {
    candidates.sorted { $0.origin.memberID < $1.origin.memberID }
      .max { $1.origin.isNewer(than: $0.origin) }
  }

  private static func checkVoters(
    of chosen: Candidate,
    present: [MemberID],
    excluded: [MemberID]
  ) throws(MigrationError) {
    let voters: [Member] = chosen.members.filter { !$0.isLearner }
    let missing: [Member] = voters.filter { !present.contains($0.id) }
    func names(_ members: [Member]) -> String {
      members.map { $0.name.isEmpty ? "\($0.id)" : $0.name }.sorted().joined(separator: ",")
    }
    guard 2 * missing.count < voters.count else {
      throw .flags(
        "a majority of the voters must have a snapshot, but there is none of \(names(missing)); "
          + "run `martletutl migrate to-etcd save` there"
      )
    }
    guard missing.allSatisfy({ excluded.contains($0.id) }) else {
      throw .flags(
        "there is no snapshot of \(names(missing)); run `martletutl migrate to-etcd save` there. If "
          + "that is impossible, or other members were restored without it, add --absent \(ShellText.value(names(missing), or: "NAMES")) instead"
      )
    }
  }
}
