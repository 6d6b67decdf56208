package import MartletBase
package import MartletRaft

/// The state of a member on which `LeadershipPolicy` decides.
package struct LeadershipFacts {
  /// What a leader knows about a voter; see `Progress`.
  package struct Voter {
    package let id: MemberID
    package var match: LogIndex = .zero
    package var isFitToLead: Bool = true
    package var isRecentlyActive: Bool = true
    package var heartbeatResponses: UInt64 = 0

    package init(_ id: MemberID) {
      self.id = id
    }
  }

  package var tick: UInt64 = 0
  package var role: Role = .follower
  package var term: Term = .zero
  package var lastIndex: LogIndex = .zero
  /// The target of the transfer in progress, or `.none`.
  package var transferee: MemberID = .none
  /// All voters, including this member. Empty unless it leads.
  package var voters: [Voter] = []
  /// Whether this member is the whole cluster.
  package var isAlone: Bool = false
  /// See `ReplicaMachine.isDiskStalled`.
  package var isDiskHung: Bool = false
  /// Whether the log or the store cannot be written for lack of space.
  package var isDiskFull: Bool = false
  /// Whether applying waits for a flush.
  package var hasFullBacklog: Bool = false
  /// The verdict of `ProgressMonitor`.
  package var isLagging: Bool = false
  package var isCorrupt: Bool = false

  package init() {}
}

/// An occasion for a decision of `LeadershipPolicy`.
package enum LeadershipEvent: Sendable, Equatable {
  case tick
  /// The replica stops, because its data is damaged or has diverged.
  case damageFound
  /// A write to the log has failed.
  case logFailed
  /// A flush has failed, because the disk is full.
  case flushFailed
  /// An operator asks for this leader.
  case requested(MemberID)
  /// The member is about to stop. The owner repeats the event while the transfers fail.
  case stopping(isDamaged: Bool)
  /// The member's pod is about to be removed, and the pods of these voters stay.
  case podLeaving(successors: [MemberID])
  /// No peer can connect to this member's port. The transport repeats the event while that lasts.
  case portUnreachable
  /// The round trips to the peer are slow, while its own to the members in `near` are fast.
  case peerDistant(MemberID, near: [MemberID])
}

/// What a member does about its leadership.
package enum LeadershipDecision: Sendable, Equatable {
  /// Why a leader leaves.
  package enum Cause: Sendable {
    case damage
    case logFailure
    case fullBacklog
    case hungDisk
    case request
    case stop
    case pod
    case unreachablePort
    case lag
    case slowLinks
    case priority
  }

  case stay
  /// Writes wait until the target leads, or for an election timeout, after which Raft aborts the transfer.
  case transfer(to: MemberID, Cause)
  /// Stops leading or campaigning at once. A `nominee` is told to campaign, which saves the others an election timeout.
  case stepDown(Cause, nominee: MemberID? = nil)

  /// The target of a transfer.
  package var transferee: MemberID? {
    if case .transfer(let target, _) = self { target } else { nil }
  }
}
