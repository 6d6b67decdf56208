import Logging
import MartletBase
import MartletConfiguration
import MartletEnrollment
import MartletMember
import MartletMembership
import MartletPodRules
import MartletRaft
import MartletReplica
import MartletServer
import MartletTelemetry
import MartletThreads
import Synchronization

/// Runs the member of a pod in the background, one run after the other. Thread-safe.
final class PodMember: Sendable {
  private struct State {
    var reported = MemberState()
    var task: Task<Void, Never>?
    /// Set from the opening of the files, and `serving` from the opening of the client port, until the run ends.
    var open: OpenMember?
    var serving: EmbeddedMember?
    var backoff = Backoff(min: .milliseconds(250), max: .seconds(10))
  }

  private let logger: Logger
  private let levelControl: LogLevelControl
  private let shared = Mutex(State())

  /// A read without a quorum would otherwise outlast the kubelet's probe.
  private static let readTimeout: Duration = .seconds(3)
  /// A slow cluster must still be able to admit and remove members.
  private static let confirmationTimeout: Duration = .seconds(15)

  init(logger: Logger, levelControl: LogLevelControl) {
    self.logger = logger
    self.levelControl = levelControl
  }

  var state: MemberState {
    let current: State = shared.withLock { $0 }
    var state = current.reported
    if let open = current.open { state.replica = open.replica }
    if let serving = current.serving { state.isIntact = Self.isIntact(serving) }
    return state
  }

  private static func isIntact(_ member: EmbeddedMember) -> Bool {
    member.local?.status.isCorrupt == false
  }

  var serving: OpenMember? {
    shared.withLock { $0.serving.map(Self.isIntact) == true ? $0.open : nil }
  }

  /// Whether clients may have calls in flight.
  var hasClients: Bool { shared.withLock { $0.serving != nil } }

  var isLeader: Bool { serving?.local.status.current.role == .leader }

  func isReady(within timeout: Duration = readTimeout) async -> Bool {
    guard let local = serving?.local else { return false }
    return await withTimeout(timeout) { await local.linearizableReadFailure() == nil }
  }

  /// The member, if it serves and leads, and has applied all that a quorum had acknowledged before the call.
  func confirmedLeader() async -> OpenMember? {
    guard isLeader, await isReady(within: Self.confirmationTimeout), isLeader else { return nil }
    return serving
  }

  /// Returns at once. After a failure, the run begins with a pause.
  func start(_ start: PodStart) {
    shared.withLock { state in
      precondition(!state.reported.isRunning, "the previous run has not ended")
      let delay: Duration = state.reported.failure == nil ? .zero : state.backoff.next()
      state.reported.isRunning = true
      state.reported.isIntact = false
      state.reported.isRemoved = false
      state.reported.trial = nil
      state.task = Task {
        guard case .trial(let source) = start.how else { return await run(start, after: delay) }
        await runTrial(of: source, start)
      }
    }
  }

  func stop() async {
    let task: Task<Void, Never>? = shared.withLock { $0.task }
    task?.cancel()
    await task?.value
  }

  /// Forgets the runs on the previous volume.
  func reset() {
    shared.withLock { $0 = State() }
  }

  /// Lets the old store be freed before a restart within the process loads the new one. The replica's last state stays reported.
  private func releaseOpenMember() {
    guard let replica = shared.withLock({ $0.open })?.replica else { return }
    shared.withLock {
      $0.reported.replica = replica
      $0.open = nil
    }
  }

  private func runTrial(of source: SetRecord.Source, _ start: PodStart) async {
    var end = MemberState()
    do {
      end.trial = .passed(try await start.trial(of: source))
    } catch {
      end.trial = .failed("\(error)")
    }
    if Task.isCancelled { end.trial = nil }
    shared.withLock { $0.reported = end }
  }

  private func run(_ start: PodStart, after delay: Duration) async {
    var end = MemberState()
    do {
      try await Task.sleep(for: delay)
      let member = try await EmbeddedMember.start(
        start.prepare(),
        logger: logger,
        levelControl: levelControl
      ) {
        [self] local, registrar in
        guard let local else { return releaseOpenMember() }
        let open = OpenMember(
          local: local,
          registrar: registrar,
          identity: start.command.identity,
          hasBackupFlag: !start.command.server.backupURL.isEmpty && !start.disablesBackup,
          disablesBackup: start.disablesBackup
        )
        shared.withLock {
          $0.open = open
          $0.reported.failure = nil
        }
      }
      shared.withLock { $0.serving = member }
      end.failure = await member.failure()
      end.isIntact = Self.isIntact(member)
      // A task of its own, because cancellation must not cut the stop short.
      await Task { await member.stop() }.value
      end.isRemoved = member.isRemoved
    } catch {
      if case StartError.removed = error { end.isRemoved = true }
      if !Task.isCancelled { end.failure = "\(error)" }
    }
    if let failure = end.failure {
      logger.warning("the member has stopped", metadata: ["cause": "\(failure)"])
    }
    shared.withLock {
      $0.reported = end
      $0.open = nil
      $0.serving = nil
    }
  }
}
