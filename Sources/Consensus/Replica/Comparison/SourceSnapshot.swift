import MartletBase
import MartletStorage

/// The snapshot that a member's data was last copied from. A copy of wrong data is wrong in the same way, so it has no vote
/// until a comparison has confirmed it; see `HashArbiter`.
///
/// The store records the snapshot under `StoredMetadata.installKey`. A member that restarts before the confirmation is
/// durable is confirmed again.
struct SourceSnapshot {
  private enum State: Equatable {
    /// There was no snapshot, or it is confirmed and the store has no record of it.
    case independent
    case unconfirmed(LogIndex)
    /// The store still has the record.
    case confirmed(LogIndex)
  }

  private var state = State.independent

  var unconfirmedIndex: LogIndex? { if case .unconfirmed(let index) = state { index } else { nil } }

  mutating func noteInstalled(at index: LogIndex) { state = .unconfirmed(index) }

  mutating func confirm(at index: LogIndex) {
    if state == .unconfirmed(index) { state = .confirmed(index) }
  }

  /// Whether the record can be removed. `Recovery` needs it until the store has applied a later entry.
  func canForget(applied: LogIndex) -> Bool {
    if case .confirmed(let index) = state { applied > index } else { false }
  }

  /// The change of the store's metadata that makes a confirmation durable, for the next flush.
  mutating func takeMetadata(applied: LogIndex) -> MetadataChanges {
    guard canForget(applied: applied) else { return [] }
    state = .independent
    return [(StoredMetadata.installKey, nil)]
  }
}
