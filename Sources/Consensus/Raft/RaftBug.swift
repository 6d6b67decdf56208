/// A safety condition of Raft that the simulator disables, to show that it finds the consequence. Its `InjectedBug`
/// describes the cases. No other program creates a value, which `InjectionTests` checks.
package enum RaftBug: CaseIterable, Sendable {
  case commitWithoutQuorum
  case learnerCounts
  case lostVote
  case removedVotes
  case commitForgotten
  case readWithoutQuorum
  case readsTrustPromise
  case repairVotesEmpty
  case repairKeepsTerm
  case repairUnconfirmed
}
