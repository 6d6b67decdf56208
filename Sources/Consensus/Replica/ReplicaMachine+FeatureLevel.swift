package import MartletBase
package import MartletMembership
import MartletRaft

/// What a member knows about feature levels, apart from the cluster's own level in `ReplicatedTables`.
struct FeatureLevelState {
  /// The levels that connected peers offer.
  fileprivate var offers: [MemberID: FeatureLevel] = [:]
  /// The term in which this member, as the leader, has last proposed a level, and that level.
  fileprivate var proposed: (term: Term, level: FeatureLevel)?
  /// The highest level in this member's store or log, and the last one that the owner was told of.
  fileprivate var required = FeatureLevel.initial
  fileprivate var reported = FeatureLevel.initial
}

// The leader raises the cluster's feature level with a log entry once every member offers it.
//
// Releases up to 0.2.0 would skip that entry and the new operations after it, and diverge. So a member requires the level
// of its peers as soon as the entry is in its log, and not only when it is applied: whichever member leads, the entry never
// reaches one that was downgraded after its offer, and such a member cannot be elected without the entry.
extension ReplicaMachine {
  /// Reports the level that a peer has offered on connecting; nil when the connection is lost, since the peer may come
  /// back as another release.
  package func peer(_ id: MemberID, offers level: FeatureLevel?) {
    levels.offers[id] = level
  }

  /// The members, learners included, that keep the cluster below `level`: they offer a lower one or are not connected.
  package func membersBelow(_ level: FeatureLevel) -> [Member] {
    members.members.filter { offer(of: $0.id) < level }
  }

  private func offer(of id: MemberID) -> FeatureLevel {
    id == configuration.memberID ? configuration.offeredLevel : levels.offers[id] ?? .initial
  }

  /// Proposes the highest level that all members offer. The member table must be current: the leader has applied an entry
  /// of its own term, and no membership change is pending.
  func raiseLevelIfDue() {
    guard tables.featureLevel < configuration.offeredLevel, raft.role == .leader,
      applied.term == raft.term, !raft.isConfigurationPending,
      let level = members.members.lazy.map({ self.offer(of: $0.id) }).min(),
      level > tables.featureLevel
    else { return }
    if let proposed = levels.proposed, proposed.term == raft.term, proposed.level >= level {
      return
    }
    guard (try? raft.propose([level.requirement.entry])) != nil else { return }
    levels.proposed = (raft.term, level)
  }

  /// Notes an entry that enters the log. A level above the supported one stops the member when it is applied.
  @inline(__always)
  func noteLevel(in entry: Entry) {
    guard case .normal(let bytes) = entry.payload,
      let level = bytes.withUnsafeBytes({ FeatureLevel.Requirement(entry: $0)?.level }),
      level <= .supported
    else { return }
    levels.required = max(levels.required, level)
  }

  /// Whether the owner has yet to learn of a required level, which it must before any message is sent.
  var hasUnreportedLevel: Bool { max(levels.required, tables.featureLevel) > levels.reported }

  func reportRequiredLevel(into output: inout ReplicaOutput) {
    guard hasUnreportedLevel else { return }
    levels.reported = max(levels.required, tables.featureLevel)
    output.requiredLevel = levels.reported
  }

  func apply(_ requirement: FeatureLevel.Requirement) -> ReplicaFailure? {
    guard requirement.level <= .supported else { return .unsupportedLevel(requirement) }
    tables.featureLevel = max(tables.featureLevel, requirement.level)
    requirement.encoded().withUnsafeBytes { noteInHash(.max - 1, $0, []) }
    publisher.publish(tables)
    return nil
  }
}
