import MartletBase
import MartletMembership

/// Decides when the leader raises the cluster's feature level. The level in force is `ReplicatedTables.featureLevel`.
///
/// The leader raises it with a log entry: to the minimum at once, and beyond that when every member offers more.
struct LevelNegotiation {
  private let own: (id: MemberID, offer: FeatureLevel)
  /// The levels that connected peers offer.
  private var offers: [MemberID: FeatureLevel] = [:]
  /// The last level that this member has proposed as the leader, and its term.
  private var proposed: (term: Term, level: FeatureLevel)?

  init(_ configuration: ReplicaConfiguration) {
    own = (configuration.memberID, configuration.offeredLevel)
  }

  mutating func note(offer: FeatureLevel?, of peer: MemberID) { offers[peer] = offer }

  /// The highest level that all members offer, unless it is in force or was already proposed in `term`.
  func levelToPropose(above current: FeatureLevel, members: [Member], term: Term) -> FeatureLevel? {
    guard let level = members.lazy.map({ offer(of: $0.id) }).min(), level > current else {
      return nil
    }
    if let proposed, proposed.term == term, proposed.level >= level { return nil }
    return level
  }

  mutating func noteProposed(_ level: FeatureLevel, in term: Term) { proposed = (term, level) }

  /// Every member counts as offering the minimum, even while it is not connected.
  private func offer(of id: MemberID) -> FeatureLevel {
    max(id == own.id ? own.offer : offers[id] ?? .minimum, .minimum)
  }
}
