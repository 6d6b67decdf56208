import MartletInternalProto
import MartletProto

// What restores and promotions have in common, which both begin a new cluster from the store of another.
extension StoredMetadata {
  /// The metadata that the new cluster must not inherit.
  package static let keysOfOneCluster = [
    AlarmTable.metadataKey, DowngradeJob.metadataKey, HistoryID.metadataKey, installKey,
    Etcdserverpb.CorruptionReport.metadataKey,
    TermHistory.metadataKey, SettingTable.backupOwnerKey, RevisionRaise.metadataKey,
  ]
}
