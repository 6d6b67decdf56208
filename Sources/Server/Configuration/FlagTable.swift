package import MartletFlags

/// The flags: all those of etcd 3.5 to 3.7, and some that only Martlet has. The other sections are in
/// `FlagTable+*.swift`.
package enum FlagTable {
  /// The flags that are not deprecated, by their headings in `--help`.
  static let sections: [(title: String, flags: [ServerFlag])] = [
    ("Member", member), ("Clustering", clustering + discovery), ("Security", security),
    ("Authentication", auth), ("Backup and standby", backup),
    ("Profiling and monitoring", monitoring), ("Logging", logging), ("Audit log", audit),
    ("Distributed tracing", tracing), ("Tuning", tuning),
    ("Unsafe, may break the guarantees of consensus", unsafe),
  ]

  package static let current: [ServerFlag] = sections.flatMap { $0.flags }
  static let deprecated: [ServerFlag] = renamed + gone
  /// In the order in which `--help` shows them.
  package static let all: [ServerFlag] = current + deprecated

  private static let byName = Dictionary(uniqueKeysWithValues: all.map { ($0.name, $0) })

  /// The flag called `name`, written without dashes.
  package static func flag(_ name: String) -> ServerFlag? { byName[name] }

  static let names = all.map(\.name)
  package static let definitions: [Flag] = all.map(\.definition)

  /// A flag that is accepted for compatibility and has no effect.
  static func ignored(
    _ name: String,
    _ kind: ServerFlag.Kind,
    default defaultText: String? = nil,
    _ help: String
  ) -> ServerFlag {
    ServerFlag(name, kind, default: defaultText, .acceptedWithoutEffect, help)
  }

  static let member: [ServerFlag] = [
    ServerFlag(
      "config-file",
      .command,
      "Path to a YAML configuration file. When it is given, all other flags and environment "
        + "variables are ignored."
    ),
    ServerFlag("version", .command, "Print the version and exit."),
    ServerFlag("help", .command, "Print this help and exit. Short form: -h."),
    ServerFlag("name", .text(\.name), "Human-readable name of this member."),
    ServerFlag(
      "data-dir",
      .text(\.dataDirectory),
      "Path to the data directory. Default: <name>.etcd in the working directory."
    ),
    ServerFlag(
      "wal-dir",
      .text(\.logDirectory),
      "Path to a dedicated directory for the write-ahead log (WAL). It must not change later. "
        + "By default, the log is in --data-dir."
    ),
    ServerFlag(
      "snapshot-count",
      .integer(\.snapshotCount),
      "Maximum number of applied entries between two flushes of the store. A flush lets the "
        + "log be truncated. By default, flushes depend on memory use and time instead."
    ),
    ServerFlag(
      "snapshot-catchup-entries",
      .integer(\.snapshotCatchUpEntries),
      "Number of log entries kept after a snapshot for slow followers."
    ),
    ServerFlag(
      "heartbeat-interval",
      .milliseconds(\.heartbeatInterval),
      "Interval between the leader's heartbeats, in milliseconds."
    ),
    ServerFlag(
      "election-timeout",
      .milliseconds(\.electionTimeout),
      "Time without a leader before an election starts, in milliseconds. Must be at least five "
        + "heartbeat intervals."
    ),
    ServerFlag(
      "initial-election-tick-advance",
      .bool(\.initialElectionTickAdvance),
      "Shorten the first election timeout after the start, so that a cluster is available sooner."
    ),
    ServerFlag("listen-peer-urls", .list(\.listenPeerURLs), "URLs to listen on for peer traffic."),
    ServerFlag(
      "listen-client-urls",
      .list(\.listenClientURLs),
      "URLs to listen on for client traffic: http(s)://IP:port or unix(s)://path."
    ),
    ServerFlag(
      "listen-client-http-urls",
      .list(\.listenClientHTTPURLs),
      "Separate URLs for HTTP clients. --listen-client-urls then serve only gRPC."
    ),
    ServerFlag(
      "quota-backend-bytes",
      .integer(\.quotaBackendBytes),
      "Storage quota in bytes. Writes are rejected when the database exceeds it. 0 means 2 "
        + "GiB; a negative value disables the quota."
    ),
    ServerFlag(
      "setting-dirs",
      .list(\.settingDirectories),
      "Comma-separated directories in which `martletctl setting set` may put this member's backup "
        + "and audit log. Not in etcd."
    ),
    ServerFlag(
      "max-txn-ops",
      .integer(\.maxTxnOps),
      "Maximum number of operations in one level of a transaction."
    ),
    ServerFlag(
      "max-request-bytes",
      .integer(\.maxRequestBytes),
      "Maximum size of a client request, in bytes."
    ),
    ServerFlag(
      "max-concurrent-streams",
      .integer(\.maxConcurrentStreams),
      "Maximum number of concurrent streams per client connection."
    ),
    ServerFlag(
      "grpc-keepalive-min-time",
      .duration(\.grpcKeepAliveMinTime),
      "Minimum interval between a client's keepalive pings. Clients that ping more often are "
        + "disconnected."
    ),
    ServerFlag(
      "grpc-keepalive-interval",
      .duration(\.grpcKeepAliveInterval),
      default: "2h",
      "Idle time before the server sends a keepalive ping to a client (0: never)."
    ),
    ServerFlag(
      "grpc-keepalive-timeout",
      .duration(\.grpcKeepAliveTimeout),
      "Timeout for a client's response to a keepalive ping (0: no timeout)."
    ),
    ServerFlag(
      "socket-reuse-port",
      .bool(\.socketReusePort),
      "Set SO_REUSEPORT, so that several processes can listen on one port."
    ),
    ignored(
      "socket-reuse-address",
      .bool(\.socketReuseAddress),
      "Set SO_REUSEADDR to bind a port in TIME_WAIT. It is always set."
    ),
    ServerFlag(
      "enable-grpc-gateway",
      .bool(\.enableGRPCGateway),
      "Serve the gRPC gateway: the v3 API as JSON over HTTP (POST /v3/...)."
    ),
    ServerFlag(
      "enable-v2",
      .bool(\.enableV2),
      "Serve the v2 API (/v2/keys and related paths) from the v3 store."
    ),
    ServerFlag(
      "experimental-enable-v2v3",
      .text(\.v2Prefix),
      "Prefix of the v3 keys that store v2 data (default: _etcd/v2). Must be the same on all "
        + "members."
    ),
    ServerFlag(
      "watch-progress-notify-interval",
      .duration(\.watchProgressNotifyInterval),
      default: "10m",
      "Interval of progress notifications for idle watches that request them."
    ),
    ServerFlag(
      "feature-gates",
      .gates,
      "Comma-separated feature gates, each Name=true or Name=false. With InitialCorruptCheck, "
        + "a member compares its data with its peers' before it serves clients."
    ),
  ]

  static let clustering: [ServerFlag] = [
    ServerFlag(
      "initial-advertise-peer-urls",
      .list(\.initialAdvertisePeerURLs),
      "This member's peer URLs, as advertised to the other members."
    ),
    ServerFlag(
      "initial-cluster",
      .text(\.initialCluster),
      "Initial members for bootstrapping the cluster: name=url,name=url."
    ),
    ServerFlag(
      "initial-cluster-state",
      .state,
      "Bootstrap a cluster (new) or join one (existing). Applies only to a member without data."
    ),
    ServerFlag(
      "initial-cluster-token",
      .text(\.initialClusterToken),
      "Token that distinguishes clusters bootstrapped with the same URLs."
    ),
    ServerFlag(
      "advertise-client-urls",
      .list(\.advertiseClientURLs),
      "This member's client URLs, as advertised to clients. Required with --listen-client-urls."
    ),
    ServerFlag(
      "strict-reconfig-check",
      .bool(\.strictReconfigCheck),
      "Reject membership changes that would cause a loss of quorum."
    ),
    ServerFlag(
      "pre-vote",
      .bool(\.preVote),
      "Use Raft's pre-vote phase: start an election only if it can be won."
    ),
    ServerFlag(
      "max-learners",
      .integer(\.maxLearners),
      "Maximum number of learners in the cluster."
    ),
    ServerFlag(
      "auto-promote-learners",
      .bool(\.autoPromoteLearners),
      "Promote a learner to a voting member once it has caught up. Not in etcd."
    ),
    ServerFlag(
      "leader-priority",
      .integer(\.leaderPriority),
      "Leadership moves to the healthy voting member with the highest priority, from 0 to 1000. "
        + "Not in etcd."
    ),
    ServerFlag(
      "max-feature-level",
      .integer(\.maxFeatureLevel),
      "Hold the cluster at this feature level, so that members can be downgraded (at least 8, or 0 for no "
        + "limit). Not in etcd."
    ),
    ServerFlag(
      "store-compression",
      .bool(\.compressesStore),
      "Compress values in the store with zstd. Not in etcd."
    ),
    ServerFlag(
      "memory-limit-bytes",
      .integer(\.memoryLimitBytes),
      "Memory that the member may use where it shares its machine, at least 64 MiB (0: the limit "
        + "of its cgroup, or the machine's memory). Not in etcd."
    ),
    ServerFlag(
      "store-cache-bytes",
      .integer(\.storeCacheBytes),
      "Memory for decompressed values that were read recently (0: none). Half as much again "
        + "holds large values while they are sent. Not in etcd."
    ),
    ServerFlag(
      "auto-compaction-mode",
      .choice(["periodic", "revision", "space"], \.autoCompactionMode),
      "Automatic compaction of the history: by age (periodic), by number of revisions "
        + "(revision), or when history fills too much of the quota (space)."
    ),
    ServerFlag(
      "auto-compaction-retention",
      .text(\.autoCompactionRetention),
      "History that automatic compaction retains: a duration such as 5m, a number of hours, or "
        + "a number of revisions. 0 disables compaction; in space mode, it means that only "
        + "the available space decides."
    ),
  ]
}
