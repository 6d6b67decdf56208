/// A safety condition of the replica or its repair that the simulator disables, to show that it finds the consequence. Its `InjectedBug`
/// describes the cases. No other program creates a value, which `InjectionTests` checks.
package enum ReplicaBug: CaseIterable, Sendable {
  case ackBeforeSync
  case syncCoversLaterWrites
  case failedSyncCounts
  case staleRead
  case applyTwice
  case releaseTooEarly
  case membershipForgotten
  case snapshotUnverified
  case snapshotStale
  case installWithoutNote
  case proposalsTakenTwice
  case lossReportedEarly
  case urlsNotAnnounced
  case repairForgotten
  case setAsideWithoutOffer
  case divergenceRepaired
  case copyVotes
  case alarmIsFinal
  case renewalUnconfirmed
  case expiryUnconfirmed
  case rotationHurried
}
