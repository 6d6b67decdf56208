extension Simulation {
  package enum Counter: Int, CaseIterable, Sendable {
    case members
    case answers
    case unknown
    case refused
    case reads
    case crashes
    case elections
    /// Followers that were told that their leader is down, while it was, and while it was running.
    case failovers
    case falseFailovers
    case priorityTransfers
    case otherTransfers
    case settledLeaderships
    case readReplicaAnswers
    case faults
    case messages
    case lostMessages
    case events
    case expiries
    case renewals
    case locks
    case refusedStarts
    case virtualSeconds
    case snapshots
    case installs
    case refusedSnapshots
    case memberChanges
    case retired
    case lostDisks
    case comparedStores
    /// Revisions whose time was compared, and entries that a leader stamped with a clock that was behind.
    case comparedOrigins
    case lateStamps
    case limitRejections
    case leaseRejections
    case prefixCompactions
    case unaddressed
    case repeatedBlocks
    case gracefulStops
    case renewalCheckpoints
    case autoCompactions
    case damagedStores
    case damagedLogs
    case damagedRepairStates
    case lostDirectories
    case olderCopies
    case repairsBegun
    case repairsInterrupted
    case repairsFinished
    case sameDamages
    case offeredReplacements
    case interruptedRepairSteps
    case deletedCopies
    /// An operator has ended a repair with the files that waited in place, or with earlier ones.
    case filesKeptInPlace
    case filesPutBack
    case forks
    /// Runs that end unavailable, because no safe repair exists.
    case unrepairable
    case pausesInEntries
    case inlineTurns
    /// Inline turns that have left entries or expiries to the replica's own thread.
    case unfinishedInlineTurns
    case longEntries
    case slowClusters
    case stalledLogs
    /// Members that have begun to send their clients elsewhere, and that have taken them again.
    case laggingMembers
    case recoveredMembers
    case failedFlushes
    /// Starts that found some of the pieces of a flush.
    case interruptedFlushes
    case overloadRejections
    case diskFullRejections
    case coldLoads
    case comparedHashes
    case wrongMembers
    case outvotedMembers
    /// Those that a comparison of the stores has outvoted.
    case outvotedStores
    /// Alarms for the whole cluster, because no majority agrees.
    case undecidedMismatches
    case operatorChoices
    /// Installed snapshots with wrong data, and members that have got their vote after a snapshot.
    case wrongCopies
    case confirmedCopies
    case leaseQueries
    case delayedRenewals
    case uploadedBases
    case cancelledBases
    case verifications
    case failedVerifications
    case prunings
    case backfills
    case backupGaps
    /// Leaders that begin a new history, because the target has objects with other data.
    case newHistories
    case rotatedKeys
    case damagedObjects
    case requestsServedAfterError
    case restores
    /// Standbys that continue from a later base snapshot.
    case skippedSegments
    case promotions
    case joins
    /// Joins that find the learner of an earlier attempt.
    case repeatedJoins
    case rejectedJoins
    case settingChanges
    /// Changes that were rejected, because the caller's certificate had been revoked.
    case revokedActors
    case rotatedAuthorities
    case healthyVerdicts
    case otherVerdicts
  }

  /// How often things happened in a run. A run in which nothing happens proves nothing.
  package struct Counts: Sendable, CustomStringConvertible {
    private var values: [Int] = Array(repeating: 0, count: Counter.allCases.count)

    package init() {}

    package internal(set) subscript(counter: Counter) -> Int {
      get { values[counter.rawValue] }
      set { values[counter.rawValue] = newValue }
    }

    package mutating func add(_ other: Counts) { values = zip(values, other.values).map(+) }

    package var description: String {
      "Counts(" + Counter.allCases.map { "\($0): \(self[$0])" }.joined(separator: ", ") + ")"
    }
  }
}
