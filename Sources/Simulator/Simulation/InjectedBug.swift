import MartletBackupFormat
import MartletMVCC
import MartletRaft
import MartletReplica

/// A safety condition that the server's code skips on purpose, to show that the simulation notices it. Each case has the name of one
/// in `RaftBug`, `StoreBug`, `ReplicaBug` or `BackupBug`.
package enum InjectedBug: String, CaseIterable, Sendable {
  /// A leader regards entries as committed as soon as its own log has them.
  case commitWithoutQuorum
  /// A write is reported as durable once it has been appended, before any sync.
  case ackBeforeSync
  /// A linearizable read does not check whether its member still knows the newest state.
  case staleRead
  /// A flush writes its revisions but not the applied index.
  case applyTwice
  /// A restart forgets which candidate the member voted for.
  case lostVote
  /// A leader lets a lease expire without checking whether it was renewed.
  case leaseEarly
  /// A watch gets events from before its position.
  case watchRepeat
  /// A write whose sync failed is reported as durable.
  case failedSyncCounts
  /// A sync reports writes as durable that arrived after it began.
  case syncCoversLaterWrites
  /// The log releases entries that were applied but not flushed yet.
  case releaseTooEarly
  /// A flush writes the applied index first, and the revisions in a second transaction.
  case flushInTwoHalves
  /// A flush stores the member table of the previous flush.
  case membershipForgotten
  /// Raft continues to count the votes of a removed member.
  case removedVotes
  /// A leader counts what learners have stored towards the quorum.
  case learnerCounts
  /// A snapshot is installed without verifying its checksum.
  case snapshotUnverified
  /// A member installs an older copy of the store under the mark that was announced.
  case snapshotStale
  /// A snapshot is installed without `StoredMetadata.installKey`, which explains why the store is ahead of
  /// its log.
  case installWithoutNote
  /// A leader does not recognize a message with proposals that arrives twice or late.
  case proposalsTakenTwice
  /// A follower that has lost proposals does not wait for the others before it says which are not done.
  case lossReportedEarly
  /// A member knows the URLs of its peers only from its member table.
  case urlsNotAnnounced
  /// A leader mistakes the checkpoint of a renewal for its own, which is still in flight.
  case checkpointsConfused
  /// A member under repair votes with its empty log.
  case repairVotesEmpty
  /// A member under repair takes part in the term in which it has lost its files.
  case repairKeepsTerm
  /// A member that restarts during a repair forgets the repair.
  case repairForgotten
  /// A member that knows nothing votes without a confirmation.
  case repairUnconfirmed
  /// A leader serves reads without a quorum for as long as its followers have promised not to vote.
  case readsTrustPromise
  /// A flush leaves out the times and authors of its revisions.
  case originsNotStored
  /// A leader responds to a request for a read index at once, although the two are not a quorum.
  case readWithoutQuorum
  /// A member whose data is a copy of the leader's has a vote on whether that data is right.
  case copyVotes
  /// Once a mismatch has raised the alarm for lack of a majority, a later majority does not decide it.
  case alarmIsFinal
  /// A leader renews leases without asking a quorum whether it still leads.
  case renewalUnconfirmed
  /// A leader revokes expired leases although it could not have confirmed their renewals.
  case expiryUnconfirmed
  /// A restart forgets the commit index, even that of an applied membership change.
  case commitForgotten
  /// A member that finds a second history repairs itself as if it were damaged.
  case divergenceRepaired
  /// A member that finds damage sets its files aside before a leader has offered a replacement.
  case setAsideWithoutOffer
  /// A leader that stops continues to upload after its successor has taken over.
  case formerLeaderUploads
  /// A leader without the backup's key uploads plain objects.
  case keylessLeaderUploads
  /// A leader that lacks entries for the backup does not fetch them from its peers.
  case gapNotFilled
  /// Pruning keeps only the newest verified base snapshot.
  case retentionIgnored
  /// A verification succeeds without reading the objects.
  case verifiedUnread
  /// A standby is promoted before its store has all entries.
  case promotedUnflushed
  /// Members leave the state of the upload out of their reports.
  case backupNotReported
  /// A rotation of the authorities does not wait for the members.
  case rotationHurried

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
    }
  }

  /// The case of the same name in one of the server's types; nil if the bug is in another.
  private func named<Bug: CaseIterable>() -> Bug? { Bug.allCases.first { "\($0)" == rawValue } }

  /// The values that the server's state machines get. The simulation's own code does not look at them.
  struct Sites {
    let raft: RaftBug?
    let store: StoreBug?
    let replica: ReplicaBug?
    let backup: BackupBug?

    init(_ bug: InjectedBug?) {
      raft = bug?.named()
      store = bug?.named()
      replica = bug?.named()
      backup = bug?.named()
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
