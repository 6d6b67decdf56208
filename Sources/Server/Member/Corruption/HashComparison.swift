package import MartletBase

/// Decides which members' data is wrong, by the hashes that they had at one applied index or one revision.
package struct HashComparison: Equatable {
  /// The members whose data is not to be trusted, in ascending order; only `.none` when it may be any of
  /// them.
  package var suspects: [MemberID]
  /// Whether a majority of the members other than read replicas has the same hash. Without one, the leader is believed.
  package var isByMajority: Bool

  /// `hashes` has the members whose hash is known, and the cluster has `memberCount` members. Members without
  /// a hash support nobody.
  ///
  /// If a majority has the same hash, all members with another one are wrong, even the leader. Without a
  /// majority those are wrong that differ from the leader, as in etcd's periodic check, and all are if the
  /// leader has no hash in `hashes`. If `leader` is nil, nobody is believed, as in etcd's check of
  /// compactions.
  ///
  /// The `readReplicas` among the members are judged but not counted: stopped ones must not prevent a majority, and
  /// those that have copied a wrong store must not outvote the others.
  package init(
    _ hashes: [(member: MemberID, hash: UInt64)],
    leader: MemberID?,
    memberCount: Int,
    readReplicas: Set<MemberID> = []
  ) {
    let votes = hashes.filter { !readReplicas.contains($0.member) }
    let values = Set(votes.map(\.hash)).sorted()
    let counted = values.map { value in (value, votes.count { $0.hash == value }) }
    let majority = counted.first { $0.1 * 2 > memberCount - readReplicas.count }?.0
    isByMajority = majority != nil
    guard majority != nil || leader != nil else {
      suspects = values.count > 1 ? [.none] : []
      return
    }
    let believed = majority ?? hashes.first { $0.member == leader }?.hash
    suspects = hashes.filter { $0.hash != believed }.map(\.member)
      .sorted { $0.rawValue < $1.rawValue }
  }
}
