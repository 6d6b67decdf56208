package import MartletBase

/// Decides when a member proposes its NOSPACE alarm, and which alarms it disarms once its store has space again.
///
/// - The alarm that the member raised itself is disarmed as soon as there is space.
/// - An inherited alarm is one that was already raised when the member started, in its name or in that of no member: by
///   etcd before a take-over, or by an earlier release. An operator may also have raised it to stop writes, so it is
///   disarmed only after the store was seen full, or was compacted or defragmented.
/// - The alarm of a member that is removed is disarmed by the others, as soon as they have space.
/// - An alarm that a client raises while the member runs stays.
package struct SpaceAlarmPolicy: Sendable {
  /// What the member sees at one moment.
  package struct Observation {
    /// The members in whose names NOSPACE is raised.
    package var alarms: Set<MemberID>
    /// Those of them that were removed from the cluster.
    package var removed: Set<MemberID> = []
    package var isFull: Bool
    package var hasLeader: Bool
    package var compactedRevision: Revision

    package init(alarms: Set<MemberID>, isFull: Bool, hasLeader: Bool, compactedRevision: Revision)
    {
      self.alarms = alarms
      self.isFull = isFull
      self.hasLeader = hasLeader
      self.compactedRevision = compactedRevision
    }
  }

  private enum OwnAlarm: Equatable {
    case none
    case proposed(reviewsLeft: Int)
    case raised
  }

  /// A proposal counts as lost when it was not applied during this many reviews with a leader.
  package static let proposalReviewsMax = 20
  /// The shortest time between two proposals.
  private static let retryNanoseconds: UInt64 = 500_000_000

  private var own: OwnAlarm
  private var nextProposal: UInt64 = 0
  private var inherited: Set<MemberID> = []
  private var compactedAtStart = Revision(0)
  /// Whether `inherit` was called.
  package private(set) var hasInherited = false
  private var mayDisarmInherited = false

  /// `hasRaisedAlarm` says whether the member had raised its alarm when it last ran.
  package init(hasRaisedAlarm: Bool) {
    own = hasRaisedAlarm ? .raised : .none
  }

  /// Whether the member has proposed or raised its alarm, which it must remember across a restart.
  package var hasOwnAlarm: Bool { own != .none }

  /// Records the alarms that the member found at its start. Only the first call counts.
  package mutating func inherit(_ alarms: Set<MemberID>, compactedRevision: Revision) {
    guard !hasInherited else { return }
    hasInherited = true
    inherited = alarms
    compactedAtStart = compactedRevision
  }

  /// Returns whether to propose the alarm after a full store has rejected a write. `now` is in nanoseconds.
  package mutating func shouldPropose(now: UInt64) -> Bool {
    guard now >= nextProposal else { return false }
    nextProposal = now + Self.retryNanoseconds
    own = .proposed(reviewsLeft: Self.proposalReviewsMax)
    return true
  }

  package mutating func noteDefragmentation() {
    mayDisarmInherited = true
  }

  /// Returns the members whose alarms are to be disarmed. To be called regularly.
  package mutating func review(_ seen: Observation, of member: MemberID) -> Set<MemberID> {
    if seen.alarms.contains(member) {
      if own != .none { own = .raised }
    } else if case .proposed(let left) = own {
      if seen.hasLeader { own = left > 1 ? .proposed(reviewsLeft: left - 1) : .none }
    } else {
      own = .none
    }
    inherited.formIntersection(seen.alarms)
    if seen.isFull || seen.compactedRevision > compactedAtStart { mayDisarmInherited = true }
    guard !seen.isFull else { return [] }
    let others: Set<MemberID> = mayDisarmInherited ? inherited : []
    return others.union(seen.removed.subtracting(inherited)).union(own == .raised ? [member] : [])
  }
}
