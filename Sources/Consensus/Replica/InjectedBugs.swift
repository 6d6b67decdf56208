import MartletBase
import MartletMVCC
import MartletRaft
import MartletStorage

// The wrong steps of those injected bugs that do more than skip a condition.

extension MetadataChanges {
  mutating func injectLossOfAppliedIndex() {
    removeAll { $0.key == StoredMetadata.appliedKey }
  }
}

extension ReplicaOutput.Flush {
  func injectEarlyMetadata(into storage: any RevisionStorage) {
    try? storage.commit(RevisionBatch(metadata: job.metadata))
  }
}

extension ReplicaFailure {
  static func injectedRepair(of divergence: Divergence) -> ReplicaFailure {
    .needsRepair(.reported("\(divergence)"), divergence.stateForRepair)
  }
}
