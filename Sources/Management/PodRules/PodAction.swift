package import MartletBase

/// One step of a pod. Any step may fail or be cut short; the next observation shows the remaining work.
package enum PodAction: Equatable, Sendable {
  /// How a member starts. With `found` and `join`, the volume gets the generation before the member's files are opened,
  /// and after a restore or a recovery is complete.
  package enum Start: Equatable, Sendable {
    case existing
    case found(SetRecord.Source, generation: UInt32)
    case join(token: String, generation: UInt32)
    /// No member starts. Everything that could make `found` fail is done or checked beside the data, and the run ends
    /// with `MemberState.trial`.
    case trial(SetRecord.Source)
  }

  case wait
  /// Replace the observed record, unless it has changed.
  case save(SetRecord)
  case start(Start)
  case stop
  /// Stop the member, and end the process.
  case exit
  /// Rename the data directory, and continue with an empty one.
  case setAside
  /// Set a copy aside, and continue with the new cluster that its trial has made. The volume keeps its ID.
  case replaceCopy
  /// Set `PodVolume.hasLeft`.
  case markAsLeft
  /// Add a learner unless it exists, and save the observed record with the verdict `admitted`.
  case admit(ordinal: Int, MemberID)
  case remove(MemberID)
  case transferLeadership(toOneOf: [MemberID])
}
