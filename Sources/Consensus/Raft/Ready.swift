package import MartletBase

/// The part that a member plays in its current term.
@usableFromInline
package enum Role: UInt8, Sendable, Hashable {
  case follower
  case preCandidate
  case candidate
  case leader
}

/// The leader and this member's role. Neither is durable.
package struct SoftState: Sendable, Hashable {
  /// The leader of the present term as far as known; `.none` otherwise.
  package var leader: MemberID
  package var role: Role

  package init(leader: MemberID, role: Role) {
    self.leader = leader
    self.role = role
  }
}

/// The answer to a read request: when `index` is applied, the state is fresh enough for the read.
package struct ReadState: Sendable, Hashable {
  package var context: UInt64
  package var index: LogIndex

  package init(context: UInt64, index: LogIndex) {
    self.context = context
    self.index = index
  }
}

/// The work that a node has for its owner.
///
/// The owner handles each Ready by these rules:
/// 1. `messages` may leave at once, beside the write.
/// 2. `snapshotToInstall`, then `entriesToAppend` and `hardState`, are written as one unit, after
///    those of every earlier Ready. (The unit matters: a member that has an entry of the log must
///    not forget the commit index that came with it.) An entry whose index the log has already
///    replaces that entry and all after it.
/// 3. When that is durable the owner calls `persisted(through: sequence)`, and only then sends
///    `messagesAfterPersist`. One call may cover several: it counts for all Readys up to its sequence.
/// 4. `committedEntries` are applied in order, at once (they are durable here); then the owner calls
///    `applied(through:)`.
package struct Ready: Sendable {
  /// The Ready's number. A node's first one has 1, and the numbers are consecutive.
  package var sequence: UInt64

  /// Entries for the log.
  package var entriesToAppend: [Entry] = []

  /// The hard state, when it has changed.
  package var hardState: HardState?

  /// Whether the write must reach the disk before `persisted`. When false, only the commit index
  /// changed, and it has passed no change of the membership, so it may be lost; `persisted` may then be called at once.
  package var mustSync = false

  /// Messages that may leave now.
  package var messages: [RaftMessage] = []

  /// Messages that may leave only when the write is durable, since they promise what it holds.
  package var messagesAfterPersist: [RaftMessage] = []

  /// Entries to apply.
  package var committedEntries: [Entry] = []

  /// Answered read requests of this member.
  package var readStates: [ReadState] = []

  /// Leader and role, when one of them has changed.
  package var softState: SoftState?

  /// A snapshot that replaces the log and the state machine. Its data was received and verified before
  /// the node got the message. The owner installs it, calls `snapshotInstalled(at:)`, and `persisted`
  /// for the Ready when the emptied log is durable. An installation that fails leaves the member unable
  /// to go on: it stops, and starts from its disk.
  package var snapshotToInstall: LogMark?

  package init(sequence: UInt64) {
    self.sequence = sequence
  }

  /// Whether there is anything to write before `persisted`.
  package var hasWrite: Bool {
    !entriesToAppend.isEmpty || hardState != nil || replacesLog
  }

  /// Whether the log must record `snapshotToInstall`. A snapshot at index 0 changes only the state machine.
  package var replacesLog: Bool { snapshotToInstall?.index ?? .zero > .zero }
}
