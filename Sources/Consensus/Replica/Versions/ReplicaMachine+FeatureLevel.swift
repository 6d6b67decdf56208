package import MartletBase
import MartletMembership
import MartletRaft

// Raises the feature level of the cluster; see `LevelNegotiation`.
extension ReplicaMachine {
  /// Reports the level that a peer has offered on connecting; nil when the connection is lost, since the peer may come
  /// back as another release.
  package func peer(_ id: MemberID, offers level: FeatureLevel?) {
    levels.note(offer: level, of: id)
  }

  /// Whether the entry that raises the level to the minimum has been applied. Until then, a leader proposes nothing else, and
  /// no member forwards the requests of its clients and jobs, so these are all applied at that level.
  @inline(__always)
  package var hasMinimumLevel: Bool { tables.featureLevel >= .minimum }

  /// Proposes the highest level that all members offer. The member table must be current: the leader has applied an entry
  /// of its own term, and no membership change is pending.
  func raiseLevelIfDue() {
    guard tables.featureLevel < configuration.offeredLevel, raft.role == .leader,
      applied.term == raft.term, !raft.isConfigurationPending,
      let level = levels.levelToPropose(
        above: tables.featureLevel,
        members: members.members,
        term: raft.term
      ),
      (try? raft.propose([level.requirement.entry])) != nil
    else { return }
    levels.noteProposed(level, in: raft.term)
  }

  func apply(_ requirement: FeatureLevel.Requirement) -> ReplicaFailure? {
    guard requirement.level <= .supported else { return .unsupportedLevel(requirement) }
    tables.featureLevel = max(tables.featureLevel, requirement.level)
    requirement.encoded().withUnsafeBytes { noteInHash(.max - 1, $0, []) }
    publisher.publish(tables)
    return nil
  }
}
