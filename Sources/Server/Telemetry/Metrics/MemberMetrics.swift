package import CoreMetrics
import MartletBase
package import MartletConfiguration
package import MartletPrometheus
package import MartletThreads

/// The metrics that a member records when something happens. They are instruments of swift-metrics in a
/// registry of the member's own, because a program that embeds a member may have bootstrapped swift-metrics
/// for itself, and because two members of one process must not mix. Values that are counted anyway are
/// collected when the metrics are scraped (`MemberCollector`).
///
/// Names, types and labels are etcd's. Any thread may use the instruments.
package final class MemberMetrics: Sendable {
  package let registry: MetricsRegistry
  package let recent = RecentTimings()

  package let logSyncs: Timer
  package let logWrites: Timer
  package let logBytesWritten: Meter
  package let commits: Timer
  package let commitDurations: HistogramCell
  let defragments: Timer
  let defragmentsInFlight: Meter
  package let snapshots: Timer
  package let hashes: Timer
  package let revisionHashes: Timer
  package let compactionPauses: Recorder
  package let indexCompactionPauses: Recorder
  package let compactions: Recorder
  package let lastCompaction: Gauge
  package let healthSuccesses: Counter
  package let healthFailures: Counter
  let slowApplies: Counter
  let auditLinesLost: Counter
  package let readIndexesFailed: Counter
  package let readIndexesSlow: Counter
  /// This one and the next three stay at 0 in a cluster of one member.
  package let heartbeatSendFailures: Counter
  package let learnerPromotions: Counter
  package let snapshotsBeingApplied: Meter
  package let snapshotFileSyncs: Timer
  package let rangeTimes: RangeTimes
  /// The names of metrics whose labels are known only when they are recorded.
  let applyDurations: String
  let checkResults: String
  let checks: String
  package let promotionFailures: String

  package init(_ configuration: ServerConfiguration = ServerConfiguration()) {
    registry = MetricsRegistry()
    let make = InstrumentMaker(registry: registry)
    logSyncs = make.timer(
      "etcd_disk_wal_fsync_duration_seconds",
      "Duration of fdatasync calls on the log.",
      buckets: .doubling(from: 0.001, count: 14)
    )
    logWrites = make.timer(
      "etcd_disk_wal_write_duration_seconds",
      "Time to write a batch to the log, before its fdatasync.",
      buckets: .doubling(from: 0.001, count: 14)
    )
    logBytesWritten = make.meter("etcd_disk_wal_write_bytes_total", "Bytes written to the log.")
    commits = make.timer(
      "etcd_disk_backend_commit_duration_seconds",
      "Time to flush a memtable to the store's file.",
      buckets: .doubling(from: 0.001, count: 14)
    )
    commitDurations = registry.histogram(commits.label)
    defragments = make.timer(
      "etcd_disk_backend_defrag_duration_seconds",
      "Duration of defragmentations.",
      buckets: .doubling(from: 0.1, count: 13)
    )
    defragmentsInFlight = make.meter(
      "etcd_disk_defrag_inflight",
      "Whether a defragmentation is running (1 or 0)."
    )
    snapshots = make.timer(
      "etcd_disk_backend_snapshot_duration_seconds",
      "Time to send a snapshot to a client.",
      buckets: .doubling(from: 0.01, count: 17)
    )
    hashes = make.timer(
      "etcd_mvcc_hash_duration_seconds",
      "Time to hash the whole store.",
      buckets: .doubling(from: 0.01, count: 15)
    )
    revisionHashes = make.timer(
      "etcd_mvcc_hash_rev_duration_seconds",
      "Time to hash the keys at a revision.",
      buckets: .doubling(from: 0.01, count: 15)
    )
    compactionPauses = make.recorder(
      "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
      "Duration of one compaction step in the store's file.",
      buckets: .doubling(from: 1, count: 13)
    )
    indexCompactionPauses = make.recorder(
      "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
      "Duration of one compaction step in the index, during which writes wait.",
      buckets: .doubling(from: 0.5, count: 14)
    )
    compactions = make.recorder(
      "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
      "Total duration of compactions.",
      buckets: .doubling(from: 100, count: 14)
    )
    lastCompaction = make.gauge(
      "etcd_debugging_mvcc_db_compaction_last",
      "End time of the last compaction, in seconds since 1970."
    )
    healthSuccesses = make.counter("etcd_server_health_success", "Number of passed health checks.")
    healthFailures = make.counter("etcd_server_health_failures", "Number of failed health checks.")
    auditLinesLost = make.counter(
      "martlet_audit_lost_lines_total",
      "Number of lines that could not be written to the audit log."
    )
    slowApplies = make.counter(
      "etcd_server_slow_apply_total",
      "Number of log entries that took longer than --warning-apply-duration to apply."
    )
    readIndexesFailed = make.counter(
      "etcd_server_read_indexes_failed_total",
      "Number of read index requests that failed because the leader was lost."
    )
    readIndexesSlow = make.counter(
      "etcd_server_slow_read_indexes_total",
      "Number of read index requests that timed out."
    )
    heartbeatSendFailures = make.counter(
      "etcd_server_heartbeat_send_failures_total",
      "Number of heartbeats that were sent late."
    )
    learnerPromotions = make.counter(
      "etcd_server_learner_promote_successes",
      "Number of learners promoted while this member was the leader."
    )
    snapshotsBeingApplied = make.meter(
      "etcd_server_snapshot_apply_in_progress_total",
      "Whether a snapshot from the leader is being applied (1 or 0)."
    )
    snapshotFileSyncs = make.timer(
      "etcd_snap_db_fsync_duration_seconds",
      "Time to sync a snapshot from the leader to disk.",
      buckets: .doubling(from: 0.001, count: 14)
    )
    applyDurations = make.histogram(
      "etcd_server_apply_duration_seconds",
      "Time to apply log entries, by operation and outcome.",
      buckets: .doubling(from: 0.0001, count: 20)
    )
    checkResults = make.define(
      "etcd_server_healthcheck",
      .gauge,
      "Whether the last /livez or /readyz check passed (1 or 0)."
    )
    checks = make.define(
      "etcd_server_healthchecks_total",
      .counter,
      "Number of /livez and /readyz checks, by outcome."
    )
    promotionFailures = make.define(
      "etcd_server_learner_promote_failures",
      .counter,
      "Number of learner promotions that this member rejected as the leader, by reason."
    )
    rangeTimes = RangeTimes(make, measuresAll: configuration.metrics == "extensive")
    Self.show(featureGates: configuration.featureGates, make)
  }

  /// Runs a defragmentation, which counts as in flight meanwhile, and records how long it took if it
  /// succeeds.
  package func measureDefragment<Failure: Error>(
    _ body: () throws(Failure) -> Void
  ) throws(Failure) {
    defragmentsInFlight.increment()
    defer { defragmentsInFlight.decrement() }
    try Self.measure(defragments, body)
  }

  /// Runs `body` and records in `timer` how long it took, unless it throws.
  package static func measure<Result, Failure: Error>(
    _ timer: Timer,
    _ body: () throws(Failure) -> Result
  ) throws(Failure) -> Result {
    let start = MonotonicTime.now
    let result = try body()
    timer.recordNanoseconds(since: start)
    return result
  }
}

extension Timer {
  package func recordNanoseconds(since start: MonotonicTime) {
    recordNanoseconds(Int64(clamping: MonotonicTime.now.nanoseconds(since: start)))
  }
}

extension Recorder {
  package func recordMilliseconds(since start: MonotonicTime) {
    record(Double(MonotonicTime.now.nanoseconds(since: start)) / 1e6)
  }
}
