package import MartletBase
package import MartletRaft

/// The state of a replica at one moment, for other threads.
package struct ReplicaStatus: Sendable, Equatable {
  package enum Standing: Sendable, Equatable {
    case voter
    /// It gets entries, but does not count in elections and commits.
    case learner
    /// A learner that serves the whole API.
    case readReplica
  }

  /// Whether the member's data may be served, and why not. `Sources/README.md` has the table of the states.
  package enum Condition: Sendable, Equatable {
    case serving
    /// A CORRUPT alarm names it. A member that is alone keeps serving, since clients could not read from another.
    case accused
    case repairing(RepairStatus)
    case diverged(Divergence)
    /// It has found damage or a divergence, and must be started again.
    case stopped
  }

  /// Whether the log can be written.
  package enum LogState: Sendable {
    case working, hung, failing, full

    /// Whether the last write has returned an error.
    package var hasFailed: Bool { self == .failing || self == .full }

    /// For operators; nil when the log can be written.
    package var failure: String? {
      switch self {
      case .working: nil
      case .hung, .failing: "a write to the log hangs or fails"
      case .full: "no space left on device"
      }
    }
  }

  package var leader = MemberID.none
  package var role = Role.follower
  package var term = Term.zero
  package var lastIndex = LogIndex.zero
  /// The last entry that is on this member's disk.
  package var durable = LogIndex.zero
  /// The term of the last log entry while there is no leader; zero otherwise.
  package var leaderlessLastTerm = Term.zero
  package var committed = LogIndex.zero
  package var applied = LogIndex.zero
  /// See `ReplicatedTables.clock`.
  package var clock = Timestamp.unknown
  package var proposalsFailed: UInt64 = 0
  package var leaderChanges: UInt64 = 0
  /// How often a stream to a peer was opened. A peer that restarts raises it.
  package var peerConnections: UInt64 = 0

  /// Whether this member leads and is the only voter, and has applied an entry of its term.
  ///
  /// Then every acknowledged write was applied here before its acknowledgement, no other member can
  /// acknowledge any, and so a read of the published state is linearizable without a round of
  /// heartbeats.
  package var readsAreLocal = false

  package var standing = Standing.voter
  package var condition = Condition.serving
  package var logState = LogState.working

  package init() {}

  package var isLearner: Bool { standing != .voter }
  package var isReadReplica: Bool { standing == .readReplica }

  /// Whether this member's data must not be read.
  package var isCorrupt: Bool { condition != .serving }

  /// Nil unless the member is under repair.
  package var repair: RepairStatus? {
    if case .repairing(let status) = condition { status } else { nil }
  }

  /// Nil unless the member has started with a recorded divergence.
  package var divergence: Divergence? {
    if case .diverged(let divergence) = condition { divergence } else { nil }
  }
}
