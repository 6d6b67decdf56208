import MartletBase
import MartletMembership
import MartletRaft
import MartletReplica

/// The members of an etcd cluster at each entry from its last snapshot on. Voters and learners are those of etcd's Raft
/// configuration.
struct EtcdMembership {
  typealias Changes = [(index: LogIndex, change: EtcdMemberChange)]

  /// The configuration entries that etcd rejects. Its log has them all the same.
  private(set) var rejected: Set<LogIndex> = []
  /// The table at the snapshot, and after each change.
  private var tables: [(index: LogIndex, members: MemberTable)]
  /// Learners that etcd's member list shows as voters: some releases drop the flag when peer URLs are updated.
  private var mislabeled: Set<MemberID> = []
  private let path: String

  /// Starts with the members of `snapshot`, or with none. `path` is only used in errors.
  init(_ snapshot: EtcdSnapshotFile?, of cluster: ClusterID, path: String) throws(MigrationError) {
    self.path = path
    var members = MemberTable(clusterID: cluster)
    do throws(MembershipError) {
      for var member in snapshot?.members ?? [] {
        let isLearner = snapshot?.confState.learners.contains(member.id) ?? false
        if isLearner != member.isLearner { mislabeled.insert(member.id) }
        member.isLearner = isLearner
        try members.add(member)
      }
      for id in snapshot?.removedIDs ?? [] { members.noteRemoved(id) }
    } catch {
      throw .file(path: path, reason: "the member list in etcd's snapshot is inconsistent")
    }
    tables = [(.zero, members)]
    if let snapshot, snapshot.confState != members.confState { throw mismatch(snapshot.confState) }
  }

  /// Starts with a single member.
  init(alone member: Member, of cluster: ClusterID, path: String) throws(MigrationError) {
    self.path = path
    var members = MemberTable(clusterID: cluster)
    do throws(MembershipError) {
      try members.add(member)
    } catch {
      throw .flags("--initial-advertise-peer-urls: invalid peer URLs")
    }
    tables = [(.zero, members)]
  }

  func members(at index: LogIndex) -> MemberTable {
    (tables.last { $0.index <= index } ?? tables[0]).members
  }

  /// The last entry that is certain to be committed, given that `commit` is. A sole voter commits its whole log, up to
  /// the entry that adds another voter.
  func committed(from commit: LogIndex, upTo last: LogIndex, in owner: MemberID) -> LogIndex {
    guard members(at: commit).confState.voters == [owner] else { return commit }
    return tables.first { $0.index > commit && $0.members.confState.voters != [owner] }?.index
      ?? last
  }

  /// Applies the changes in the log, and checks the result against the configuration in the database.
  mutating func apply(
    _ changes: Changes,
    _ content: EtcdContent,
    _ release: EtcdRelease
  ) throws(MigrationError) {
    let applied = LogIndex(content.consistentIndex)
    var members = tables[0].members
    for (index, change) in changes {
      if case .membership(let request, _) = change {
        if request.kind.addsLearner, !members.learners.isEmpty,
          try !acceptsLearner(request.memberID, at: index, changes, content, release)
        {
          rejected.insert(index)
          continue
        }
        if case .update = request.kind, members[request.memberID]?.isLearner == true {
          mislabeled.insert(request.memberID)
        }
      }
      do throws(RequestError) {
        try change.make(in: &members)
        tables.append((index, members))
      } catch .badMemberURLs, .tooManyRequests {
        throw .file(path: path, reason: "entry \(index) has peer URLs that Martlet cannot use")
      } catch {
        rejected.insert(index)
      }
    }
    // A restore leaves the old cluster's configuration in the database until the next change. And etcd may store a
    // configuration before it stores the index of its entry.
    let current = self.members(at: applied).confState
    guard let stored = content.confState, current != tables[0].members.confState, stored != current,
      !tables.contains(where: { $0.index > applied && $0.members.confState == stored })
    else { return }
    throw mismatch(stored)
  }

  /// Whether etcd accepts a learner when there is one already. That depends on a flag, which the files do not record.
  private func acceptsLearner(
    _ id: MemberID,
    at index: LogIndex,
    _ changes: Changes,
    _ content: EtcdContent,
    _ release: EtcdRelease
  ) throws(MigrationError) -> Bool {
    if content.members.contains(where: { $0.id == id }) || content.removedIDs.contains(id)
      || changes.contains(where: { $0.index > index && $0.change.provesMembership(of: id) })
    {
      return true
    }
    if index <= LogIndex(content.consistentIndex) { return false }
    // Before 3.6 the limit is one learner.
    let learners = members(at: index).learners
    if release < .minor6, learners.contains(where: { !mislabeled.contains($0.id) }) { return false }
    throw .file(
      path: path,
      reason: "cannot determine whether etcd accepted the learner \(id) in entry \(index)"
    )
  }

  private func mismatch(_ state: ConfState) -> MigrationError {
    func list(_ ids: [MemberID]) -> String { ids.map { "\($0)" }.joined(separator: ",") }
    return .file(
      path: path,
      reason: "the member list does not match etcd's Raft configuration, which has the voters "
        + "[\(list(state.voters))] and the learners [\(list(state.learners))]"
    )
  }
}

extension MembershipChange.Kind {
  var addsLearner: Bool {
    if case .add(_, isLearner: true) = self { true } else { false }
  }
}
