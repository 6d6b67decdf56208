public import Logging
import MartletAuth
import MartletBase
import MartletConfiguration
package import MartletEnrollment
import MartletEvents
package import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletRepair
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
  // This is the supervisor: it replaces its `RunningMember` by a new one for a repair, a standby's promotion or a lower memory limit.

  /// Is called whenever the member has opened its files, long before it may serve. Only a managed member has a registrar.
  /// It is called with nil before each opening, and must then release the previous member, which keeps its key index in memory.
  package typealias OpenHandler = @Sendable (LocalMember?, Registrar?) -> Void

  private struct State {
    /// The run that serves clients. Nil during a restart, after a restart has failed, and after the stop.
    /// Invariant: a run is stopped only by the task that takes it from here.
    var running: RunningMember?
    /// Whether a run that has ended, or a restart, has found that the member was removed.
    var wasRemoved: Bool = false
    var isStopping: Bool = false
  }

  /// The addresses bound for clients, as `127.0.0.1:2379`. A configured port 0 is replaced by the
  /// port that the system chose.
  public let clientAddresses: [String]
  /// The bound addresses that serve only plain HTTP.
  public let clientHTTPAddresses: [String]
  /// The bound addresses that serve only metrics and health checks.
  public let metricsAddresses: [String]
  /// The bound addresses that other members connect to.
  public let peerAddresses: [String]

  /// For later runs. They keep the ports that the first run has bound, and never remove the other members.
  private let configuration: ResolvedConfiguration
  private let logger: Logger
  /// The store and the log may be on different disks.
  private let probes: [DiskProbe]
  private let state: Mutex<State>
  /// Why the member has ended for good.
  private let finalFailure = FailureLatch()
  /// Runs `supervise`.
  private let supervision = BackgroundJobs()

  /// Seconds for which `stop` waits for calls in progress.
  public static let drainSeconds: Int64 = 5
  /// How long `stop` waits for a disk that does not respond. It is below the 30 seconds after which Kubernetes kills a container.
  private static let hungDiskTimeout: Duration = .seconds(25)
  /// The same for a disk that is only slow.
  private static let stopTimeout: Duration = .seconds(600)

  // MARK: Start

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
    do {
      let (first, bound) = try await launch(resolved, after: nil, logger, levelControl, whenOpen)
      let member = EmbeddedMember(first, at: bound, resolved, logger)
      member.supervision.start([{ await member.supervise(levelControl, whenOpen) }])
      return member
    } catch StartError.removed {
      await KeyErasure(resolved, logger: logger).run()
      throw StartError.removed
    }
  }

  private init(
    _ first: RunningMember,
    at bound: ClientListeners.Bound,
    _ configuration: ResolvedConfiguration,
    _ logger: Logger
  ) {
    clientAddresses = bound.client
    clientHTTPAddresses = bound.http
    metricsAddresses = bound.metrics
    peerAddresses = bound.peers
    var later: ResolvedConfiguration = configuration.pinningPorts(to: bound)
    later.stopForcingNewCluster()
    self.configuration = later
    self.logger = logger
    let directory: DataDirectory = configuration.directory
    probes = [directory.databasePath, directory.logPath].map { DiskProbe(directory: $0) }
    state = Mutex(State(running: first))
  }

  /// Starts runs until one serves clients; a repair takes several. `diagnosis` has ended the previous run in this process.
  private static func launch(
    _ configuration: ResolvedConfiguration,
    after diagnosis: Diagnosis?,
    _ logger: Logger,
    _ levelControl: LogLevelControl?,
    _ whenOpen: OpenHandler
  ) async throws -> (RunningMember, ClientListeners.Bound) {
    var configuration: ResolvedConfiguration = configuration
    var diagnosis: Diagnosis? = diagnosis
    while true {
      whenOpen(nil, nil)
      configuration.planMemory()
      let run = try await RunningMember.open(configuration, after: diagnosis, logger: logger)
      whenOpen(run.local, run.registrar)
      do {
        return (run, try await run.serve(levelControl: levelControl))
      } catch {
        diagnosis = run.local.diagnosis
        guard diagnosis != nil else { throw error }
      }
    }
  }

  // MARK: Supervision

  /// The serving member; nil while it restarts and after it has stopped.
  package var local: LocalMember? { state.withLock { $0.running?.local } }

  package var isStandby: Bool { local?.status.role == .standby }
  package var isAuthenticationEnabled: Bool { local?.status.auth.current.isEnabled == true }

  /// Whether the cluster has removed this member. `failure()` returns in that case, and the member
  /// must not be started again.
  public var isRemoved: Bool { state.withLock { $0.wasRemoved } || local?.isRemoved == true }

  /// Suspends until the member can't go on; returns why, or nil when the task is cancelled.
  public func failure() async -> String? {
    await finalFailure.wait()
  }

  /// Restarts the member whenever its run asks for that, until it fails or the task is cancelled.
  private func supervise(_ levelControl: LogLevelControl?, _ whenOpen: OpenHandler) async {
    while let end = await state.withLock({ $0.running })?.waitForEnd() {
      if case .failure(let reason) = end { return finalFailure.fail(reason) }
      let diagnosis: Diagnosis? = await stopForRestart()
      do {
        let (next, _) = try await Self.launch(
          configuration,
          after: diagnosis,
          logger,
          levelControl,
          whenOpen
        )
        state.withLock { state in
          precondition(state.running == nil, "two runs of one member")
          state.running = next
        }
      } catch {
        if case StartError.removed = error { state.withLock { $0.wasRemoved = true } }
        if !Task.isCancelled { finalFailure.fail("\(error)") }
        return
      }
    }
  }

  /// Returns the input of the next start. The stopped run is freed before that start.
  private func stopForRestart() async -> Diagnosis? {
    guard let run = state.withLock({ $0.running.take() }) else {
      preconditionFailure("the run was stopped before its supervision had ended")
    }
    // A task of its own, because cancellation must not cut the stop short.
    await Task { await run.stop() }.value
    // The promotion comes first: the new cluster finds any damage again.
    return run.isPromoted ? nil : run.local.diagnosis
  }

  // MARK: Stop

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
    guard !state.withLock({ exchange(&$0.isStopping, with: true) }) else { return true }
    let fields: Logger.Metadata = [
      "name": .string(configuration.source.name),
      "data-dir": .string(configuration.dataDirectoryPath),
    ]
    logger.log(.closing, fields)
    let stopped = OneShot<Bool>()
    Task {
      await stopForGood()
      stopped.give(true)
    }
    let watchdog = Task {
      await withTimeout(Self.stopTimeout) { [self] in await waitForHungDisk() }
      stopped.give(false)
    }
    let isInTime: Bool = await stopped.wait()
    watchdog.cancel()
    if isInTime {
      logger.log(.closed, fields)
    } else {
      logger.error("the member has not stopped in time; its disk may hang", metadata: fields)
    }
    return isInTime
  }

  /// Cancels a repair in progress, which the next start resumes, or stops the run that serves.
  private func stopForGood() async {
    await supervision.stop()
    if let run = state.withLock({ $0.running.take() }) {
      await run.stop()
      if run.local.isRemoved { state.withLock { $0.wasRemoved = true } }
    }
    if isRemoved { await KeyErasure(configuration, logger: logger).run() }
  }

  /// A slow disk may need minutes for the last flush, or for a segment of the log.
  private func waitForHungDisk() async {
    var deadline: ContinuousClock.Instant = .now + Self.hungDiskTimeout
    while .now < deadline, await Task.pause(for: .seconds(1)) {
      var responds: Bool = true
      for probe in probes where responds { responds = await probe.run(within: deadline - .now) }
      if responds { deadline = .now + Self.hungDiskTimeout }
    }
  }
}
