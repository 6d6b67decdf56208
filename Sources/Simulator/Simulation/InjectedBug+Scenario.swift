package import MartletInjection

extension InjectedBug {
  /// The invariant that the bug must violate. The violation of another one does not count as finding it.
  package var invariant: Invariant {
    switch self {
    case .commitWithoutQuorum, .ackBeforeSync, .syncCoversLaterWrites,
      .learnerCounts:
      .durability
    case .staleRead, .readsTrustPromise, .readWithoutQuorum: .linearizability
    case .applyTwice, .releaseTooEarly, .installWithoutNote: .replay
    case .lostVote, .removedVotes: .oneLeader
    case .leaseEarly, .checkpointsConfused, .renewalUnconfirmed, .expiryUnconfirmed: .lease
    case .watchRepeat: .watchOrder
    case .flushInTwoHalves, .snapshotUnverified, .snapshotStale: .equalState
    case .membershipForgotten: .membership
    case .proposalsTakenTwice, .lossReportedEarly, .repairVotesEmpty,
      .repairForgotten, .repairUnconfirmed:
      .committedEntry
    case .urlsNotAnnounced, .alarmIsFinal, .commitForgotten: .progress
    case .failedSyncCounts, .repairKeepsTerm: .damage
    case .originsNotStored: .origin
    case .copyVotes: .verdict
    case .divergenceRepaired: .secondHistory
    case .setAsideWithoutOffer: .keptFiles
    case .formerLeaderUploads, .keylessLeaderUploads: .backupObjects
    case .gapNotFilled: .backupGap
    case .retentionIgnored: .backupPruning
    case .verifiedUnread: .backupReport
    case .promotedUnflushed: .restoredState
    case .backupNotReported: .status
    case .rotationHurried: .credentials
    case .lagUnnoticed: .silentWatch
    case .leaderOverlooked: .succession
    case .linksOverridePriority: .leadership
    }
  }

  /// Runs with other bugs have no backup.
  var needsBackup: Bool {
    [
      .formerLeaderUploads, .keylessLeaderUploads, .gapNotFilled, .retentionIgnored,
      .verifiedUnread, .promotedUnflushed, .backupNotReported,
    ].contains(self)
  }

  var needsAdministration: Bool { self == .backupNotReported || self == .rotationHurried }

  var needsSlowRenewals: Bool { self == .renewalUnconfirmed || self == .expiryUnconfirmed }

  /// Whether the bug shows only when members have different data. Members compare their hashes only in these runs, and in those without a bug.
  var needsWrongData: Bool { self == .copyVotes || self == .alarmIsFinal }

  /// Whether the bug shows only after damage. Runs with other bugs have no damage, which would only delay their detection.
  var needsDamage: Bool {
    [.repairVotesEmpty, .repairKeepsTerm, .repairForgotten, .repairUnconfirmed].contains(self)
      || self == .setAsideWithoutOffer || needsWrongData
  }
}
