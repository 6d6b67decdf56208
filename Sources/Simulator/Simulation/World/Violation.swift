/// The rules that a simulation checks. The raw values are short names for the messages about violations.
package enum Invariant: String, Sendable {
  /// Reads, writes and txns are strictly serializable.
  case linearizability = "J1"
  /// A watch sends no events before it is created.
  case watchStart = "J2"
  /// A former holder of a lock cannot write with its old fencing token.
  case fencing = "J4"
  /// A refused request is never applied.
  case refusal = "J5"
  /// An acknowledged entry is on the disks of a quorum.
  case durability = "J6"
  /// A restart leads to the state that belongs to the applied index.
  case replay = "P2"
  /// Members have the same state at the same applied index.
  case equalState = "P3"
  /// Members find no difference where there is none, and never outvote the right data.
  case verdict = "P4"
  case progressNotification = "R1"
  case watchOrder = "R2"
  case watchLoss = "R4"
  case revisionFalls = "R5"
  case lease = "R11"
  /// The membership is what the log says, and removed members are gone.
  case membership = "R13"
  /// A committed entry is the same for all members, forever.
  case committedEntry = "C1"
  /// A term has at most one leader, which a majority has elected.
  case oneLeader = "C2"
  /// A response reports the outcome that its log entry had.
  case answer = "C3"
  /// A healed cluster answers requests and comes to rest.
  case progress = "C4"
  /// While a quorum makes progress, each watch gets its events or an error.
  case silentWatch = "C8"
  /// Whatever causes the voters have to leave, leadership settles at one that can serve.
  case leadership = "C9"
  /// Members agree on the time and author of each revision, and times never decrease.
  case origin = "C6"
  /// The `findFault` of each state machine finds nothing.
  case internalState = "C7"
  /// A member notices damage in its files, and only real damage.
  case damage = "D1"
  /// A repair loses no store and no log, and an operator can put intact ones back into use.
  case keptFiles = "D6"
  /// A member with a second history stops serving, raises an alarm, and waits for an operator.
  case secondHistory = "D7"
  /// A recovery is refused beside a leader or a member with later writes, and never because of members that do not respond.
  case succession = "D8"
  /// An object of the backup is written once, has only committed entries, and is encrypted if the backup is.
  case backupObjects = "B1"
  /// Pruning keeps the retention period and a verified base snapshot.
  case backupPruning = "B2"
  /// The backup has no avoidable gap.
  case backupGap = "B3"
  /// What is reported as verified was read back, and can be restored.
  case backupReport = "B4"
  /// A restore and a promoted standby have a state that the cluster has had.
  case restoredState = "B5"
  /// A revoked credential stays revoked, and a rotation of the authorities locks no member out.
  case credentials = "A1"
  /// `status` does not call a cluster healthy that is not.
  case status = "S1"
  /// An error was thrown that should be impossible.
  case unexpected = "C5"
}

/// A violation of one of the rules.
package struct Violation: Error, CustomStringConvertible {
  package var invariant: Invariant
  package var text: String

  init(_ invariant: Invariant, _ text: String) {
    self.invariant = invariant
    self.text = text
  }

  package var description: String { "\(invariant.rawValue) \(invariant): \(text)" }
}
