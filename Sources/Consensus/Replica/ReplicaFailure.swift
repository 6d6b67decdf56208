package import MartletBase
package import MartletRaft
package import MartletStorage

/// Why a replica cannot continue. The member must stop; the failure itself leaves its files consistent.
package enum ReplicaFailure: Error, Sendable, CustomStringConvertible {
  case install(StorageError)
  /// The log or the store is at a level above the one that this build supports.
  case unsupportedLevel(FeatureLevel.Requirement)
  /// A committed entry has an operation, named by its field number, that this build does not know.
  case unknownOperation(Int, entry: LogIndex)
  /// The owner must durably record the state, set the store and the log aside, and start the member with empty ones. The
  /// state covers an unfinished repair, and does not depend on the log's files.
  case needsRepair(RepairCause, RepairState)

  package var description: String {
    switch self {
    case .install(let error):
      "a snapshot could not be installed: \(error)"
    case .needsRepair(let cause, _):
      "this member must be repaired: \(cause)"
    case .unsupportedLevel(let requirement):
      "the cluster is at \(requirement). This is Martlet \(Release.martlet), which supports feature "
        + "level \(FeatureLevel.supported): upgrade this member"
    case .unknownOperation(let field, let index):
      "log entry \(index) has an unknown operation (\(field)), which requires a release later than "
        + "Martlet \(Release.martlet). Skipping it would make this member's data differ from the "
        + "others': upgrade this member"
    }
  }
}
