import MartletBase
import MartletInternalProto
package import MartletLog
package import MartletMembership
package import MartletRaft
package import MartletRepair
package import MartletReplica

/// What a start does next. `README.md` has the decision table.
package enum StartStep {
  // These change no file.
  case discover
  case ask([ServerURL], timeout: Duration)
  /// Finds out who calls the peer port.
  case listen

  // After these, the start looks at the directory again.
  case takeOver
  case rewriteIdentity(KnownMembers, Damage)
  case claim(CopyCheck, PlaceRecord)
  /// Makes one of the two stores of a live copy the only one.
  case keepStore(isLink: Bool)
  /// Accepts the log of a live copy as it is, or replaces it by one that begins at the store's last entry.
  case reconcileLog(restartingAt: LogMark?, keepsSegments: Bool)
  /// Without a state, it is read from the log.
  case beginRepair(Damage, KnownMembers, RepairState?)
  case recordDivergence(Divergence)
  case acceptOffer
  case continueRepair
  /// Deletes damaged files that are set aside. If there are none, it may set the member's own aside first.
  case freeSpace(mayUseOwnFiles: Bool)
  case becomeStandby
  case reloadStandby(Damage)
  case completePromotion

  case open(StartPlan)
}

/// How a member opens its store and its log.
package struct StartPlan: Sendable {
  /// The effect of `--force-new-cluster`.
  package enum Force: Sendable { case none, applies, needless, spent }

  package var owner: LogMetadata
  /// For a store that has no metadata yet.
  package var firstMetadata: StoredMetadata?
  package var repair: RepairRecord?
  package var divergence: Divergence?
  package var force: Force = .none
  /// Nil for a pod or a standby.
  package var place: PlaceRecord?
  /// The address that `place` gets once the peers have reached this process.
  package var address: String = ""

  init(_ id: MemberID, in cluster: ClusterID, from first: StoredMetadata? = nil) {
    owner = LogMetadata(clusterID: cluster, memberID: id)
    firstMetadata = first
  }

  /// False if the member counts only at its listed URL, so that its peers must not learn another.
  package var announcesAddress: Bool { place?.incarnations.own?.isAt(address) ?? true }
}

/// Why a member does not start, with the remedy.
package struct Refusal: Error, CustomStringConvertible {
  package enum Kind: String, Sendable {
    case flags, certificate, peers, removed, copy, damage, space
    case lostData = "lost-data"
    case logLocation = "wal-dir"
    case secondCluster = "second-cluster"
  }

  package let kind: Kind
  package let description: String

  package init(_ kind: Kind, _ description: String) {
    self.kind = kind
    self.description = description
  }

  package static let removed = Refusal(
    .removed,
    "the member has been permanently removed from the cluster; it can only be added again "
      + "with an empty data directory"
  )
}
