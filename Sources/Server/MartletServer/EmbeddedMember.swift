public import Logging
import MartletAuth
import MartletBase
import MartletConfiguration
package import MartletEnrollment
import MartletEvents
package import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletServices
import MartletStartup
import MartletStorage
import MartletTelemetry
import MartletThreads
import Synchronization

/// A cluster member that runs in this process. The `martlet` program starts one, and Swift programs
/// can embed one, for example in their tests.
///
///     var configuration = ServerConfiguration()
///     configuration.dataDirectory = temporaryDirectory
///     configuration.listenClientURLs = ["http://127.0.0.1:0"]
///     let member = try await EmbeddedMember.start(configuration, logger: logger)
///     // ... member.clientAddresses ...
///     await member.stop()
///
/// When the member cannot go on, for example because its disk failed, `failure()` returns the
/// reason. Call `stop()` then as well. Damaged files are no such reason for a member with peers: it
/// rejects clients until it has repaired itself, and keeps its addresses.
public final class EmbeddedMember: Sendable {
  /// Is called whenever the member has opened its files, long before it may serve. Only a managed member has a registrar.
  package typealias OpenHandler = @Sendable (LocalMember, Registrar?) -> Void

  private let supervisor: MemberSupervisor
  private let isStopped = Atomic<Bool>(false)
  private let logger: Logger
  /// The store and the log may be on different disks.
  private let probes: [DiskProbe]

  /// The addresses bound for clients, as `127.0.0.1:2379`. A configured port 0 is replaced by the
  /// port that the system chose.
  public let clientAddresses: [String]
  /// The bound addresses that serve only plain HTTP.
  public let clientHTTPAddresses: [String]
  /// The bound addresses that serve only metrics and health checks.
  public let metricsAddresses: [String]
  /// The bound addresses that other members connect to.
  public let peerAddresses: [String]
  /// The log fields for the member's shutdown messages.
  private let farewell: Logger.Metadata

  /// Seconds for which `stop` waits for calls in progress.
  public static let drainSeconds: Int64 = 5
  /// How long `stop` waits for a disk that does not respond. It is below the 30 seconds after which Kubernetes kills a container.
  private static let hungDiskTimeout: Duration = .seconds(25)
  /// The same for a disk that is only slow.
  private static let stopTimeout: Duration = .seconds(600)
  /// Seconds for which `start` waits for a single-member cluster to be ready. A member of a larger
  /// cluster waits for the others without limit.
  static let readySecondsMax = 60
  /// Bytes by which a message may exceed `maxRequestBytes` before the transport refuses it unread.
  static let requestOverheadBytes = 512 << 10

  private init(
    _ supervisor: MemberSupervisor,
    in directory: DataDirectory,
    farewell: Logger.Metadata,
    logger: Logger
  ) {
    self.supervisor = supervisor
    probes = [directory.databasePath, directory.logPath].map { DiskProbe(directory: $0) }
    let bound = supervisor.bound
    clientAddresses = bound.client
    clientHTTPAddresses = bound.http
    metricsAddresses = bound.metrics
    peerAddresses = bound.peers
    self.farewell = farewell
    self.logger = logger
  }

  /// Opens or makes the data directory, replays the log, and serves clients. If `advertiseClientURLs` has its
  /// default value, the member advertises the URLs at which it listens.
  ///
  /// Throws `ConfigurationError`, or an error whose description says what is wrong and where.
  public static func start(
    _ configuration: ServerConfiguration,
    logger: Logger
  ) async throws -> EmbeddedMember {
    var configuration = configuration
    let ports = try ReservedPorts(advertisingIn: &configuration)
    defer { withExtendedLifetime(ports) {} }
    return try await start(configuration, logger: logger, levelControl: nil)
  }

  /// Starts a member with a `levelControl`, by which the log level can be changed over HTTP. `logger` must take its
  /// level from it.
  package static func start(
    _ configuration: ServerConfiguration,
    logger: Logger,
    levelControl: LogLevelControl?,
    whenOpen: @escaping OpenHandler = { _, _ in }
  ) async throws -> EmbeddedMember {
    let resolved = try configuration.resolve()
    AddressSpace.shareHeaps()
    return EmbeddedMember(
      try await MemberSupervisor(
        resolved,
        logger: logger,
        levelControl: levelControl,
        whenOpen: whenOpen
      ),
      in: resolved.directory,
      farewell: [
        "name": .string(resolved.source.name), "data-dir": .string(resolved.dataDirectoryPath),
      ],
      logger: logger
    )
  }

  /// The serving member; nil while it restarts and after it has stopped.
  package var local: LocalMember? { supervisor.local }

  package var isStandby: Bool { local?.status.role == .standby }
  package var isAuthenticationEnabled: Bool { local?.status.auth.current.isEnabled == true }

  /// Whether the cluster has removed this member. `failure()` returns in that case, and the member
  /// must not be started again.
  public var isRemoved: Bool { supervisor.isRemoved }

  /// Suspends until the member can't go on; returns why, or nil when the task is cancelled.
  public func failure() async -> String? {
    await supervisor.failure.wait()
  }

  /// Refuses new calls, waits up to `drainSeconds` for those in progress, writes what is in memory
  /// to disk, and closes the files. Calling it again does nothing.
  ///
  /// If a disk does not respond for 25 seconds, or the stop takes ten minutes, it returns, and the files stay open until the disk
  /// responds. No acknowledged write is lost. The threads of its event loops stay idle, and the next member in this process reuses them.
  public func stop() async {
    _ = await stopInTime()
  }

  /// Like `stop`. Returns false if it has given up.
  package func stopInTime() async -> Bool {
    guard !isStopped.exchange(true, ordering: .relaxed) else { return true }
    logger.log(.closing, farewell)
    let stopped = OneShot<Bool>()
    Task { [supervisor] in
      await supervisor.stop()
      stopped.give(true)
    }
    let watchdog = Task {
      await withTimeout(Self.stopTimeout) { [probes] in await Self.waitForHungDisk(probes) }
      stopped.give(false)
    }
    let isInTime: Bool = await stopped.wait()
    watchdog.cancel()
    if isInTime {
      logger.log(.closed, farewell)
    } else {
      logger.error("the member has not stopped in time; its disk may hang", metadata: farewell)
    }
    return isInTime
  }

  /// A slow disk may need minutes for the last flush, or for a segment of the log.
  private static func waitForHungDisk(_ probes: [DiskProbe]) async {
    var deadline: ContinuousClock.Instant = .now + hungDiskTimeout
    while .now < deadline, await Task.pause(for: .seconds(1)) {
      var responds: Bool = true
      for probe in probes where responds { responds = await probe.run(within: deadline - .now) }
      if responds { deadline = .now + hungDiskTimeout }
    }
  }
}
