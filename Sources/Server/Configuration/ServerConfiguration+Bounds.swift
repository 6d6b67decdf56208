import MartletBase
import MartletFlags
import MartletReplica

extension ServerConfiguration {
  /// Limits for configured values; units are in the names.
  package enum Bound {
    package static let electionTimeoutMillisecondsMax = 50_000
    /// The least number of heartbeat intervals in an election timeout.
    package static let heartbeatsPerElectionMin = 5
    package static let leaderPriorityMax = 1000
    /// The rate at which every call is traced.
    package static let samplingRateMax = 1_000_000
    package static let backupBufferBytesMin = 1 << 20
    /// For uploads and a standby's listings. The alert rules report a backup that is a minute behind.
    static let backupIntervals = Duration.milliseconds(100)...Duration.seconds(30)
    /// The longest request that members take. An entry of that length fits into a message between members and
    /// into the record of a snapshot, which are limited to twice as much.
    package static let requestBytesMax = 32 << 20
    /// Requests larger than this slow every member down; etcd warns from here on, too.
    package static let requestBytesRecommendedMax = 10 << 20
  }

  func checkNumbers() throws(ConfigurationError) {
    var errors = ConfigurationErrors()
    errors.attempt(try checkElection())
    errors.attempt(try checkTracing())
    errors.attempt(try checkAudit())
    errors.attempt(try checkSettingDirectories())
    errors.attempt(try Self.check(snapshotCount, in: 0...Int.max, "snapshot-count"))
    errors.attempt(
      try Self.check(snapshotCatchUpEntries, in: 0...Int.max, "snapshot-catchup-entries")
    )
    errors.attempt(try Self.check(maxTxnOps, in: 0...Int(Int32.max), "max-txn-ops"))
    errors.attempt(try Self.check(maxRequestBytes, in: 1...Int.max, "max-request-bytes"))
    errors.attempt(
      try Self.check(maxConcurrentStreams, in: 1...Int(UInt32.max), "max-concurrent-streams")
    )
    errors.attempt(try Self.check(maxLearners, in: 1...Int(Int32.max), "max-learners"))
    errors.attempt(
      try Self.check(leaderPriority, in: 0...Bound.leaderPriorityMax, "leader-priority")
    )
    if maxFeatureLevel != 0, maxFeatureLevel < FeatureLevel.minimum.number {
      errors.add(
        .invalid(
          "--max-feature-level must be at least \(FeatureLevel.minimum), or 0 (got \(maxFeatureLevel)). "
            + "Remove it: a downgrade to the previous release needs no lower level."
        )
      )
    }
    if memoryLimitBytes != 0 {
      let range: ClosedRange<Int> = MemoryPlan.limitBytesMin...Int.max
      errors.attempt(try Self.check(memoryLimitBytes, in: range, "memory-limit-bytes"))
    }
    errors.attempt(try Self.check(storeCacheBytes, in: 0...Int.max, "store-cache-bytes"))
    errors.attempt(
      try Self.check(
        backupBufferBytes,
        in: Bound.backupBufferBytesMin...Int.max,
        "backup-buffer-bytes"
      )
    )
    errors.attempt(try Self.check(bcryptCost, in: 4...31, "bcrypt-cost"))
    errors.attempt(try Self.check(authTokenTTLSeconds, in: 1...Int(Int32.max), "auth-token-ttl"))
    for (flag, duration) in [
      ("raft-read-timeout", raftReadTimeout), ("raft-write-timeout", raftWriteTimeout),
      ("compact-hash-check-time", compactHashCheckTime),
    ] where duration <= .zero {
      errors.add(.invalid("--\(flag) must be greater than 0 (got \(GoDuration.text(duration)))."))
    }
    for (flag, duration) in [
      ("backup-upload-interval", backupUploadInterval),
      ("standby-poll-interval", standbyPollInterval),
    ] where !Bound.backupIntervals.contains(duration) {
      errors.add(
        .invalid("--\(flag) must be from 100ms to 30s (got \(GoDuration.text(duration))).")
      )
    }
    let durations: [(String, Duration)] = [
      ("grpc-keepalive-min-time", grpcKeepAliveMinTime),
      ("grpc-keepalive-interval", grpcKeepAliveInterval),
      ("grpc-keepalive-timeout", grpcKeepAliveTimeout),
      ("warning-unary-request-duration", warningUnaryRequestDuration),
      ("warning-apply-duration", warningApplyDuration),
      ("watch-progress-notify-interval", watchProgressNotifyInterval),
      ("corrupt-check-time", corruptCheckTime),
      ("scrub-interval", scrubInterval),
      ("backup-retention", backupRetention),
      ("backup-verify-interval", backupVerifyInterval),
    ]
    for (flag, duration) in durations where duration < .zero {
      errors.add(.invalid("--\(flag) must not be negative (got \(GoDuration.text(duration)))."))
    }
    try errors.check()
  }

  private func checkElection() throws(ConfigurationError) {
    let heartbeat = heartbeatInterval
    let election = electionTimeout
    guard heartbeat > .zero else {
      throw .invalid("--heartbeat-interval must be greater than 0 ms.")
    }
    guard election > .zero else {
      throw .invalid("--election-timeout must be greater than 0 ms.")
    }
    guard election <= .milliseconds(Bound.electionTimeoutMillisecondsMax) else {
      throw .invalid(
        "--election-timeout (\(GoDuration.text(election))) must be at most "
          + "\(Bound.electionTimeoutMillisecondsMax) ms."
      )
    }
    guard heartbeat <= election / Bound.heartbeatsPerElectionMin else {
      throw .invalid(
        "--election-timeout (\(GoDuration.text(election))) must be at least "
          + "\(Bound.heartbeatsPerElectionMin) times --heartbeat-interval "
          + "(\(GoDuration.text(heartbeat)))."
      )
    }
  }

  static func check(
    _ value: Int,
    in range: ClosedRange<Int>,
    _ flag: String
  ) throws(ConfigurationError) {
    guard !range.contains(value) else { return }
    let wanted =
      range.upperBound == Int.max
      ? "at least \(range.lowerBound)" : "from \(range.lowerBound) to \(range.upperBound)"
    throw .invalid("--\(flag) must be \(wanted) (got \(value)).")
  }
}
