package import MartletBase

/// All settings of a member. `ServerConfiguration()` has the flags' defaults; a program that embeds
/// a member changes what it needs.
///
/// URLs are strings, e.g. `http://127.0.0.1:2379`. `validate()` throws an error that says what is
/// wrong with them.
public struct ServerConfiguration: Hashable, Sendable {
  // Member

  /// The member's human-readable name; the same name appears in `initialCluster`.
  public var name = "default"
  /// Where the member keeps its data. Empty: `<name>.etcd` in the working directory.
  public var dataDirectory = ""
  /// The directory of the log, e.g. on a separate disk. Empty: it is in `dataDirectory`. Must not
  /// change once the member has data.
  public var logDirectory = ""
  /// The file with the key for encryption at rest. Empty: the data is not encrypted. Once a member has started with a
  /// key, it needs one at every start.
  public var encryptionKeyFile = ""
  /// Whether values are compressed when they are written to the store. Compressed ones can always be read.
  public var compressesStore = true
  /// The memory for decompressed values that were read recently, in bytes. The default shrinks with the memory limit.
  public var storeCacheBytes: Int {
    get { chosenStoreCacheBytes ?? memory.storeCacheBytes }
    set { chosenStoreCacheBytes = newValue }
  }
  private var chosenStoreCacheBytes: Int?
  /// The most memory that the member plans to use, in bytes, and at least 64 MiB. With 0, it is the limit of the process's cgroup or the
  /// machine's memory, which no value can raise. Set it where a member shares its machine or its process.
  public var memoryLimitBytes: Int = 0
  /// Set by each start of the member, from `memoryLimitBytes` and the system's limits.
  package var memory: MemoryPlan = .unlimited
  /// These have no flags, because only tests have reasons to change them.
  package var limits: OverloadLimits {
    get { chosenLimits ?? OverloadLimits(memory: memory) }
    set { chosenLimits = newValue }
  }
  private var chosenLimits: OverloadLimits?
  /// The most applied entries before the store is flushed, so that older log entries can be
  /// deleted. With the default, or 0, the memory that unflushed writes take decides.
  public var snapshotCount = Self.snapshotCountDefault
  /// Applied entries that stay in the log for members that lag behind.
  public var snapshotCatchUpEntries = 5000
  /// Time between two heartbeats of a leader.
  public var heartbeatInterval: Duration = .milliseconds(100)
  /// Time without a message from the leader after which a follower starts an election; at least
  /// five heartbeat intervals.
  public var electionTimeout: Duration = .milliseconds(1000)
  /// Whether the first election timeout after the start is shortened. A single-member cluster always
  /// elects itself at once.
  public var initialElectionTickAdvance = true
  public var listenPeerURLs = ["http://localhost:2380"]
  public var listenClientURLs = ["http://localhost:2379"]
  /// Addresses for plain HTTP, including the JSON gateway. `listenClientURLs` then serve only gRPC.
  /// Empty: they serve both.
  public var listenClientHTTPURLs: [String] = []
  /// Additional addresses that serve `/metrics` and the health checks.
  public var listenMetricsURLs: [String] = []
  /// TLS of the addresses above whose URLs are https:// or unixs://.
  public var clientTLS = ClientTransportSecurity()
  /// TLS of the addresses for other members whose URLs are https:// or unixs://, and of connections
  /// to such addresses.
  public var peerTLS = PeerTransportSecurity()
  /// The size of the store, in bytes, at which writes are rejected. 0 means the default of 2 GiB, a
  /// negative number no limit.
  public var quotaBackendBytes = 0
  /// Operations that one level of a transaction may have.
  public var maxTxnOps = 128
  /// The largest request of a client, in bytes.
  public var maxRequestBytes = 1_572_864
  /// Streams that one client connection may have open at a time.
  public var maxConcurrentStreams = 4_294_967_295
  /// A client that pings more often than this, without need, is disconnected.
  public var grpcKeepAliveMinTime: Duration = .seconds(5)
  /// Idle time after which the server pings the client of a connection; 0: never.
  public var grpcKeepAliveInterval: Duration = .seconds(7200)
  /// The timeout for the acknowledgement of such a ping; 0 waits indefinitely.
  public var grpcKeepAliveTimeout: Duration = .seconds(20)
  /// How long another member may leave a ping unanswered: `raftReadTimeout` is for connections that
  /// it made, `raftWriteTimeout` for those that this member made.
  public var raftReadTimeout: Duration = .seconds(5)
  public var raftWriteTimeout: Duration = .seconds(5)
  public var socketReusePort = false
  public var socketReuseAddress = false
  /// Idle time after which a watch that asked for progress notifications gets one, with the current
  /// revision.
  public var watchProgressNotifyInterval: Duration = .seconds(600)

  /// Whether the JSON gateway is served.
  public var enableGRPCGateway = true
  /// Whether the v2 API is served.
  public var enableV2 = true
  /// The prefix of the v3 keys in which v2 nodes are stored. Empty: `_etcd/v2`. Must be the same on
  /// all members.
  public var v2Prefix = ""
  /// Web origins whose pages may call the HTTP endpoints from a browser (CORS); `*` allows all.
  public var cors: [String] = []
  /// Host names that HTTP requests without TLS may have in their `Host` header; `*` allows all.
  public var hostWhitelist = ["*"]

  // Clustering

  public var initialAdvertisePeerURLs = ["http://localhost:2380"]
  /// The founders: `name=url,name=url2,other=url3`.
  public var initialCluster = Self.initialClusterDefault
  public var initialClusterState = InitialClusterState.new
  /// Distinguishes clusters that are founded with the same URLs: the cluster ID and member IDs are
  /// derived from it.
  public var initialClusterToken = "etcd-cluster"
  /// This member's URLs in the member list that clients get.
  public var advertiseClientURLs = ["http://localhost:2379"]
  public var strictReconfigCheck = true
  public var preVote = true
  public var maxLearners = 1
  /// Whether the leader promotes learners to voters by itself once they have caught up.
  public var autoPromoteLearners = false
  /// Leadership moves to the healthy voter with the highest value, from 0 to 1000.
  public var leaderPriority = 0
  /// The highest feature level to which this member lets the cluster rise: at least 8, or 0 for the highest that it supports. Holding
  /// the level back after an upgrade keeps a downgrade possible.
  public var maxFeatureLevel = 0
  /// Whether to make a one-member cluster out of the data that this member has.
  public var forceNewCluster = false
  /// The URL of a v2 discovery service. Must be empty, because v2 discovery is not supported.
  public var discoveryURL = ""
  /// The discovery service by which founders find each other. When it has a token and addresses,
  /// `initialCluster` is ignored.
  public var discoveryService = DiscoverySettings()
  /// The domain whose SRV records name the founders. Empty: `initialCluster` names them.
  public var discoverySRV = ""
  /// A suffix for the service names of those records, as in `_etcd-server-<suffix>`.
  public var discoverySRVName = ""
  /// The name server for those records, as `127.0.0.1:53`. Empty: the system's. Has no flag,
  /// because only tests set it.
  package var discoveryResolver = ""

  /// Set for a member that was created by `martlet init` or `martlet join`.
  package var managed: ManagedSettings?
  /// The ID under which the cluster has added this member as a learner, if the member knows it. It then joins whatever
  /// other members there are, and becomes a voter before it serves.
  package var admittedID: UInt64?
  /// Whether `martlet pod` runs the member.
  package var runsInPod = false
  /// If set, the member enables authentication before it serves. A user root that is missing gets this password.
  package var rootPassword: RootPassword?
  /// Why a required password is missing. The member then serves only if its cluster has enabled authentication.
  package var rootPasswordProblem: String?

  // Cluster settings

  /// The absolute paths of the directories in which the cluster's settings may put this member's backup and audit log.
  public var settingDirectories = ["/var/backups/martlet", "/var/log/martlet"]
  /// The flags that were given with their default values, and so take precedence over the cluster's settings too.
  package var restatedDefaults: Set<String> = []

  // Automatic compaction

  /// `periodic`, `revision`, or `space`: then history is compacted when its space is needed.
  public var autoCompactionMode = "periodic"
  /// A duration (`5m`, or a bare number of hours) or, in mode `revision`, a number of revisions.
  /// `0` turns it off. In mode `space`, history of this age is kept while there is enough space.
  public var autoCompactionRetention = "0"

  // Backup and standby

  /// The target of the continuous backup: `file:///DIR` or `s3://BUCKET/PREFIX`. Empty: no backup.
  public var backupURL = ""
  /// Whether the backup and the standby use the role of the EC2 instance if they have no other credentials for S3.
  public var backupUsesInstanceRole = false
  /// The least time between two uploads of the log. A disaster loses the changes of about this period.
  public var backupUploadInterval: Duration = .milliseconds(500)
  /// How far into the past the backup can be restored. Older objects are deleted; 0 keeps all.
  public var backupRetention: Duration = .seconds(7 * 24 * 3600)
  /// How often the leader verifies the backup. 0 disables that, and with it the deletion of expired objects.
  public var backupVerifyInterval: Duration = .seconds(24 * 3600)
  /// The files with the backup's keys. The first key encrypts, and any may decrypt. Empty: `encryptionKeyFile`.
  public var backupKeyFiles: [String] = []
  /// The most memory, in bytes, for log entries that wait for their upload. The default shrinks with the memory limit,
  /// and no value takes more than a quarter of it.
  public var backupBufferBytes: Int {
    get { chosenBackupBufferBytes ?? memory.backupBufferBytes }
    set { chosenBackupBufferBytes = newValue }
  }
  private var chosenBackupBufferBytes: Int?
  /// The URL of a backup that this member follows as a read-only standby. Empty: it is an ordinary member.
  public var standbyOf = ""
  /// Whether a standby may store an encrypted backup's data without `encryptionKeyFile`.
  public var standbyAllowsPlainText: Bool = false
  /// The time between two listings by a standby while its backup grows.
  public var standbyPollInterval: Duration = .milliseconds(300)

  // Authentication

  /// `simple` or `jwt,pub-key=...`.
  public var authToken = "simple"
  public var bcryptCost = 10
  public var authTokenTTLSeconds = 300

  // Logging and monitoring

  /// `debug`, `info`, `warn`, `error`, `dpanic`, `panic` or `fatal`.
  public var logLevel = "info"
  /// `json` or `console`.
  public var logFormat = "json"
  /// `default` (standard error), `stderr`, `stdout`, `systemd/journal` or the paths of files.
  public var logOutputs = ["default"]
  /// Whether the log file is rotated when it is full. `logOutputs` must then have exactly one file.
  public var enableLogRotation = false
  /// When the log file is full, and how many old ones are kept: `{"maxsize": 100, "maxage": 0,
  /// "maxbackups": 0, "localtime": false, "compress": false}`, in MiB, days and files; 0 keeps them
  /// all.
  public var logRotationJSON = Self.logRotationDefault
  /// The file that gets one JSON line for each write, administrative call, login and denial; empty: none.
  public var auditLog = ""
  /// The key prefixes whose reads and watches are also audited; `*` stands for all keys.
  public var auditReads: [String] = []
  /// The size at which the audit log is rotated; 0: never.
  public var auditLogMaxSizeMebibytes = 100
  /// How many rotated audit logs are kept; 0: all.
  public var auditLogMaxBackups = 10
  /// `basic`, or `extensive` to measure the duration of every call by method as well.
  public var metrics = "basic"
  /// A unary request that takes longer is written to the log.
  public var warningUnaryRequestDuration: Duration = .milliseconds(300)
  /// A log entry that takes longer to apply is written to the log and counted.
  public var warningApplyDuration: Duration = .milliseconds(100)
  /// Time between two comparisons of the members' stores by the leader; 0: never. Each comparison
  /// reads the whole store of every member. (Independently of this, members continuously compare a
  /// hash of the changes that log entries have made.)
  public var corruptCheckTime: Duration = .zero
  /// With the feature gate CompactHashCheck: how often the leader checks for a new compaction, to
  /// compare the members' stores after it.
  public var compactHashCheckTime: Duration = .seconds(60)
  /// Time between two background scrubs, which read and verify all of the member's files; 0: never.
  public var scrubInterval: Duration = .seconds(24 * 3600)
  /// Whether calls create tracing spans. They go to the tracer that the program has bootstrapped; without one, the
  /// member exports them by OTLP, with the next four settings.
  public var enableDistributedTracing = false
  /// The collector: `host:port` or `unix:path`.
  public var distributedTracingAddress = "localhost:4317"
  /// The `service.name` of the spans.
  public var distributedTracingServiceName = "etcd"
  /// The `service.instance.id` of the spans; empty: none.
  public var distributedTracingInstanceID = ""
  /// How many of a million calls without a parent span start a trace.
  public var distributedTracingSamplingRate = 0
  /// The feature gates that were set, as `Name=true`; the last one of a name counts.
  public var featureGates: [String] = []

  /// Skips every fdatasync: an acknowledged write may be lost. For tests.
  public var unsafeNoFsync = false

  static let logRotationDefault =
    #"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"#
  package static let snapshotCountDefault = 10_000
  static let initialClusterDefault = "default=http://localhost:2380"

  /// The defaults of every flag.
  public init() {}
}

/// Whether a member without data founds a cluster or joins one.
public enum InitialClusterState: String, Hashable, Sendable {
  case new
  case existing
}

/// Why a configuration was rejected. The message is one or a few sentences for the operator.
public struct ConfigurationError: Error, Hashable, Sendable, CustomStringConvertible {
  public enum Code: Sendable {
    /// The command line could not be read: unknown flag, value of the wrong kind.
    case usage
    /// A value is not valid, contradicts another one, or asks for something that is not supported.
    case invalid
    /// The configuration file could not be read.
    case file
  }

  public let code: Code
  public let message: String
  public var description: String { message }
  /// The errors of other flags, which `--check` reports too.
  var others: [ConfigurationError] = []

  /// The exit code of a process that stops on this error, as in etcd.
  public var exitCode: Int32 { code == .usage ? 2 : 1 }

  package static func usage(_ message: String) -> Self { Self(code: .usage, message: message) }
  package static func invalid(_ message: String) -> Self { Self(code: .invalid, message: message) }
  static func file(_ message: String) -> Self { Self(code: .file, message: message) }
}
