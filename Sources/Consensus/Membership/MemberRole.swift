/// What a running member may do. The role is fixed until the member restarts, as a standby does for its promotion.
/// Whether a member of a cluster votes can change at any time, and is recorded in `MemberTable`.
@usableFromInline
package enum MemberRole: Sendable {
  /// Takes part in a cluster, as a voter, a learner or a read replica.
  case member
  /// Follows the backup of another cluster, its primary.
  case standby

  /// Whether it may propose entries, for clients or in its own name. A standby applies only its primary's entries.
  @inlinable package var mayPropose: Bool { isMember }

  /// Whether it may connect to other members. A standby must leave those of its primary alone.
  @inlinable package var mayContactPeers: Bool { isMember }

  /// Whether it should have a leader, so that the lack of one is a fault.
  @inlinable package var expectsLeader: Bool { isMember }

  /// Whether a quorum can confirm that its data is current, as a linearizable read requires.
  @inlinable package var canConfirmReads: Bool { isMember }

  /// Whether the replicated settings apply to it. Those that a standby stores are its primary's.
  @inlinable package var usesClusterSettings: Bool { isMember }

  /// Avoids `==`, which other modules would call through a witness table on the request path.
  @inlinable var isMember: Bool { if case .member = self { true } else { false } }
}
