import Glibc
import Logging
import MartletEnrollment
import MartletEvents
import MartletPod
import MartletRepair
import MartletServer
import MartletSockets

/// Runs a member of a cluster as a process, until a signal or a failure ends it.
enum ServerProcess {
  private enum End: Sendable {
    case signal(Int32)
    case failed(String)
  }

  private struct Failure: Sendable {
    var reason: String
    /// Whether the cluster has removed the member.
    var isRemoval: Bool
    var cannotListen: Bool = false
  }

  /// For a data directory that an earlier run has marked as a copy. The systemd unit does not restart after it.
  private static let knownCopyExitCode: Int32 = 78

  /// Prepares the data directory for `martlet init` or `martlet join`, and runs the member.
  static func run(settingUp command: SetupCommand) async -> Int32 {
    let process = ServiceProcess()
    do {
      let prepared = try await MemberSetup(command).prepare()
      return await run(prepared.configuration, process, summary: prepared.summary)
    } catch {
      printError("martlet: \(error)")
      if error is ListenFailure { printError(Greeting.listeningAdvice(isManaged: true)) }
      return (error as? ConfigurationError)?.exitCode ?? 1
    }
  }

  /// Runs until a signal or a failure. Returns the exit code: 0 after a signal, 1 after a failure. A
  /// member that was removed from its cluster returns 0, as with etcd, because starting it again would
  /// not help. `summary` is printed when the member serves, instead of the greeting.
  static func run(
    _ loaded: LoadedConfiguration,
    _ process: ServiceProcess = ServiceProcess(),
    summary: String? = nil
  ) async -> Int32 {
    do {
      let resolved = try loaded.configuration.resolve()
      let isInteractive = Greeting.replacesLog(of: loaded)
      let settings = isInteractive ? Greeting.logSettings : resolved.logSettings
      let (logger, control) = try prepare(
        settings,
        loaded.notices,
        memoryLimitBytes: loaded.configuration.memoryLimitBytes
      )
      if isInteractive { printError(Greeting.starting(resolved)) }
      let isKnownCopy: Bool =
        RepairFiles(dataDirectory: resolved.dataDirectoryPath).copyMark?.preventsStart == true
      let failure = await run(loaded, process, logger, control) { member in
        if isInteractive { printError(Greeting.ready) }
        if let summary { return printLine(summary, to: STDOUT_FILENO) }
        if isInteractive { printError(Greeting.serving(member, resolved)) }
      }
      guard let failure else { return 0 }
      if !settings.outputs.contains(.standardError) { printError("martlet: \(failure.reason)") }
      if isInteractive, failure.cannotListen {
        printError(Greeting.listeningAdvice(isManaged: resolved.source.managed != nil))
      }
      if isKnownCopy, !resolved.source.forceNewCluster { return knownCopyExitCode }
      return failure.isRemoval ? 0 : 1
    } catch {
      printError("martlet: \(error)")
      return 1
    }
  }

  /// Runs the member of a pod until a signal, and restarts it after a failure.
  static func run(pod command: PodCommand) async -> Int32 {
    let process = ServiceProcess()
    do {
      let (logger, control) = try prepare(command.logSettings, command.notices)
      let pod = try await PodRunner(command, logger: logger, levelControl: control)
      await process.serve { signals in
        Task {
          guard let number = await signals.first() else { return }
          logSignal(number, logger)
          await pod.terminate()
        }
        await pod.run()
      }
      return 0
    } catch {
      printError("martlet: \(error)")
      return 1
    }
  }

  /// Sets up the log, the metrics and the allocator of this process.
  private static func prepare(
    _ settings: LogSettings,
    _ notices: [ConfigurationNotice],
    memoryLimitBytes: Int = 0
  ) throws -> (Logger, LogLevelControl) {
    let (logger, control) = try ServerLogHandler.logger(label: "martlet", settings: settings)
    MetricsBackend.bootstrap()
    EmbeddedMember.configureProcess(memoryLimitBytes: memoryLimitBytes)
    for notice in notices { notice.log(to: logger) }
    return (logger, control)
  }

  private static func logSignal(_ number: Int32, _ logger: Logger) {
    logger.log(.signalled, ["signal": number == SIGINT ? "interrupt" : "terminated"])
  }

  /// Returns why the member failed, or nil when a signal stopped it.
  private static func run(
    _ loaded: LoadedConfiguration,
    _ process: ServiceProcess,
    _ logger: Logger,
    _ control: LogLevelControl,
    _ whenServing: (EmbeddedMember) -> Void
  ) async -> Failure? {
    let member: EmbeddedMember
    do {
      member = try await EmbeddedMember.start(
        loaded.configuration,
        logger: logger,
        levelControl: control
      )
    } catch {
      if case .removed? = error as? StartError { return removal("\(error)", logger) }
      logger.critical("the member cannot start", metadata: ["error": .string("\(error)")])
      let cannotListen: Bool = if case .listen? = error as? StartError { true } else { false }
      return Failure(reason: "\(error)", isRemoval: false, cannotListen: cannotListen)
    }
    do {
      try loaded.changedSettings?.write()
    } catch {
      logger.error("cannot save the changed settings", metadata: ["cause": "\(error)"])
    }
    whenServing(member)
    let end = await process.serve { signals in
      await withTaskGroup(of: End?.self, returning: End?.self) { group in
        group.addTask { await signals.first().map(End.signal) }
        group.addTask { await member.failure().map(End.failed) }
        defer { group.cancelAll() }
        return await group.next() ?? nil
      }
    }
    var failure: Failure?
    switch end {
    case .signal(let number):
      logSignal(number, logger)
    case .failed(let reason) where member.isRemoved:
      failure = removal(reason, logger)
    case .failed(let reason):
      logger.critical("the member failed", metadata: ["error": .string(reason)])
      failure = Failure(reason: reason, isRemoval: false)
    case nil:
      break
    }
    guard await member.stopInTime() else {
      return failure ?? Failure(reason: "the member has not stopped in time", isRemoval: false)
    }
    return failure
  }

  /// Logs that the cluster has removed the member.
  private static func removal(_ reason: String, _ logger: Logger) -> Failure {
    logger.log(.removed)
    logger.log(.serverError, ["error": .string(reason)])
    logger.log(.dataIsObsolete)
    return Failure(reason: reason, isRemoval: true)
  }
}
