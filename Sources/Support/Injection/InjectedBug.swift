#if !MARTLET_PACKAGED
/// A safety condition that the server's code skips on purpose, to show that the simulator notices it.
@usableFromInline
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
  /// A member that does not keep up keeps its watches.
  case lagUnnoticed
  /// A recovery disregards the leader that the other members report.
  case leaderOverlooked
  /// A leader with slow links hands over to a voter with a lower priority.
  case linksOverridePriority
}
#endif
