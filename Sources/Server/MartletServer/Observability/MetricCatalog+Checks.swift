import MartletBase
import MartletPrometheus

// Health checks, feature gates, ranges and snapshots between members.
extension MetricCatalog {
  static let checkResults = Definition(
    "etcd_server_healthcheck",
    .gauge,
    "Whether the check by /livez or /readyz passed the last time: 1 or 0."
  )
  static let checks = Definition(
    "etcd_server_healthchecks_total",
    .counter,
    "Checks by /livez and /readyz, by their outcome."
  )
  static let featureGates = Definition(
    "etcd_server_feature_enabled",
    .gauge,
    "1 for each feature gate that is on, else 0."
  )
  static let rangeDuration = Definition(
    "etcd_server_range_duration_seconds",
    .histogram,
    "Time that reading a range from the store took, of one range in 16; of all with --metrics=extensive.",
    bounds: .doubling(from: 0.0001, count: 20)
  )
  static let snapshotFileSyncs = Definition(
    "etcd_snap_db_fsync_duration_seconds",
    .histogram,
    "Time that making a snapshot of the leader's durable took.",
    bounds: .doubling(from: 0.001, count: 14)
  )
  static let snapshotFileTimes = Definition(
    "etcd_snap_db_save_total_duration_seconds",
    .histogram,
    "Time from the first byte of a snapshot of the leader's to its verification.",
    bounds: .doubling(from: 0.1, count: 10)
  )
  static let snapshotSyncs = Definition(
    "etcd_snap_fsync_duration_seconds",
    .histogram,
    "Time that the store's file took to hold what the log held: etcd_disk_backend_commit_duration_seconds."
  )
  static let knownPeers = Definition(
    "etcd_network_known_peers",
    .gauge,
    "1 for each other member of the cluster."
  )

  /// Those of the metrics above that are recorded through swift-metrics.
  static let checkInstruments = [
    checkResults, checks, featureGates, rangeDuration, snapshotFileSyncs,
  ]
}
