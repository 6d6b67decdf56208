import MartletBase
import MartletEnrollment
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletPeer
import MartletPodRules
import MartletProto
import MartletRaft
import MartletReplica

/// A member whose files are open, in the terms of the pod's rules.
struct OpenMember: Sendable {
  let local: LocalMember
  /// Nil unless the member is managed.
  let registrar: Registrar?
  let identity: PodIdentity
  let hasBackupFlag: Bool
  /// Whether the pod's flag names the original's backup, and is not in effect.
  let disablesBackup: Bool

  var replica: MemberState.Replica {
    let current = local.status.current
    let members = local.status.memberList
    var replica = MemberState.Replica()
    replica.hasLeader = current.leader != .none
    let (settings, isPaused) = local.status.settingState
    replica.isBackupPaused =
      !hasBackupFlag && (isPaused || (disablesBackup && settings["backup-url"] == nil))
    guard !replica.hasLeader else { return replica }
    replica.replicasNeeded = (members.voters.compactMap(identity.ordinal(of:)).max() ?? 0) + 1
    if !local.status.isCorrupt, members[local.memberID]?.isStarted == true {
      replica.response = .survivor(
        term: current.leaderlessLastTerm.rawValue,
        index: current.lastIndex.rawValue
      )
    }
    return replica
  }

  var leadership: Leadership {
    let table: MemberTable = local.status.memberList
    let members: [Leadership.Member] = table.members.map { listed in
      var member = Leadership.Member(id: listed.id, ordinal: identity.ordinal(of: listed))
      member.isVoter = !listed.isLearner
      member.hasStarted = listed.isStarted
      member.isConnected =
        listed.id == local.memberID || local.peers.connectedSince(listed.id) != nil
      return member
    }
    var leadership = Leadership(members: members, removed: Set(table.removedIDs))
    if let record = local.status.backupRecord, let history = HistoryID(record.history) {
      leadership.backup = "\(record.url)/\(history)"
    }
    return leadership
  }

  /// Adds a learner unless it exists, and returns its token, which is empty unless the cluster is managed.
  func admit(_ id: MemberID, ordinal: Int, peerURL: String) async throws -> String {
    if local.status.memberList[id] == nil {
      let kind: MembershipChange.Kind =
        .addNamed(name: identity.name(of: ordinal), peerURLs: [peerURL], isReadReplica: false)
      try await local.change(MembershipChange(kind, id))
    }
    guard let registrar else { return "" }
    return try await registrar.invite(.init(), id: id.rawValue, by: registrar.ownActor).token
  }

  func remove(_ id: MemberID) async throws {
    try await local.change(MembershipChange(.remove, id))
  }

  func transferLeadership(toOneOf ids: [MemberID]) async throws {
    guard await local.transferLeadership(.podLeaving(successors: ids)) == .done else {
      throw PodError("none of the members \(ids) has taken over the leadership")
    }
  }
}
