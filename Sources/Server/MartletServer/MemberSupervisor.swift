import Logging
import MartletConfiguration
import MartletMember
import MartletRepair
import MartletServices
import MartletStandby
import MartletStartup
import MartletTelemetry
import MartletThreads
import Synchronization

/// Keeps a member running in this process: stops it and starts it again for a repair, a standby's promotion, or a lower memory limit.
final class MemberSupervisor: Sendable {
  /// Why the member has ended for good.
  let failure = FailureLatch()
  /// The addresses of the first start, which later ones bind again.
  let bound: ClientListeners.Bound

  private let logger: Logger
  private let erasure: KeyErasure
  /// Nil while the member restarts, and after a restart has failed.
  private let current: Mutex<ServingMember?>
  private let wasRemoved = Atomic<Bool>(false)
  private let supervision = BackgroundJobs()

  /// Returns once the member serves clients, which includes a repair if its files are damaged.
  init(
    _ configuration: ResolvedConfiguration,
    logger: Logger,
    levelControl: LogLevelControl?,
    whenOpen: @escaping EmbeddedMember.OpenHandler
  ) async throws {
    let launcher = MemberLauncher(
      configuration: configuration,
      logger: logger,
      levelControl: levelControl,
      whenOpen: whenOpen
    )
    let erasure = KeyErasure(configuration, logger: logger)
    let first: ServingMember
    do {
      first = try await launcher.launch(after: nil)
    } catch StartError.removed {
      await erasure.run()
      throw StartError.removed
    }
    self.logger = logger
    self.erasure = erasure
    bound = first.bound
    current = Mutex(first)
    let again = launcher.binding(first.bound)
    supervision.start([{ await self.supervise(again) }])
  }

  var local: LocalMember? { current.withLock { $0?.runtime.local } }

  var isRemoved: Bool {
    wasRemoved.load(ordering: .acquiring)
      || current.withLock { $0 }?.runtime.member.isRemoved == true
  }

  /// Ends a repair in progress, which the next start resumes, or stops the member in order.
  func stop() async {
    await supervision.stop()
    if let member = current.withLock({ $0.take() }) {
      await member.stop()
      if member.runtime.member.isRemoved { wasRemoved.store(true, ordering: .releasing) }
    }
    if isRemoved { await erasure.run() }
  }

  private func supervise(_ launcher: MemberLauncher) async {
    while let stopped = await stopForRestart() {
      // The promotion comes first: the new cluster finds any damage again.
      let diagnosis = stopped.isPromoted ? nil : stopped.diagnosis
      do {
        let member = try await launcher.launch(after: diagnosis)
        current.withLock { $0 = member }
      } catch {
        if case StartError.removed = error { wasRemoved.store(true, ordering: .releasing) }
        if !Task.isCancelled { failure.fail("\(error)") }
        return
      }
    }
  }

  /// Waits until the member fails or must restart. Returns nil unless the reason is damage, a promotion or the memory limit.
  private func stopForRestart() async -> (isPromoted: Bool, diagnosis: Diagnosis?)? {
    guard let member = current.withLock({ $0 }) else { return nil }
    let fatal: FailureLatch = member.runtime.member.fatal
    let restart: FailureLatch = member.runtime.context.memoryMonitor.restart
    guard let reason = await Self.firstReason(of: [fatal, restart]) else { return nil }
    if fatal.reason == nil { logger.warning("\(reason)") }
    let standby = member.runtime.context.standby
    guard member.runtime.member.mustRepair || standby?.isPromoted == true || fatal.reason == nil
    else {
      failure.fail(fatal.reason ?? reason)
      return nil
    }
    current.withLock { $0 = nil }
    // A task of its own, because cancellation must not cut the stop short.
    await Task { await member.stop() }.value
    return (standby?.isPromoted == true, member.runtime.member.diagnosis)
  }

  /// Nil if the task is cancelled.
  private static func firstReason(of latches: [FailureLatch]) async -> String? {
    await withTaskGroup(of: String?.self) { group in
      for latch in latches { group.addTask { await latch.wait() } }
      defer { group.cancelAll() }
      return await group.next() ?? nil
    }
  }
}
