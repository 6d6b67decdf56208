import MartletArchiver
import MartletBase
import MartletConfiguration
import MartletMember
import MartletMembership
import MartletReplica
import MartletServices
import MartletThreads
import Synchronization

/// Starts, replaces and stops a member's `Archiver` as its settings change. Thread-safe; `follow` has one caller.
final class BackupSwitch: Sendable {
  /// The values that an archiver is built from.
  private struct Plan: Equatable {
    let url: String
    let periods: [Duration]
    let bufferBytes: Int

    init?(_ source: ServerConfiguration) {
      guard !source.backupURL.isEmpty else { return nil }
      url = source.backupURL
      periods = [source.backupUploadInterval, source.backupRetention, source.backupVerifyInterval]
      bufferBytes = source.effectiveBackupBufferBytes
    }
  }

  private struct State {
    var archiver: Archiver?
    var plan: Plan?
    /// Runs the archiver, or else the `HistoryCloser`.
    var job: Task<Void, Never>?
    var isStopped = false
  }

  private let own: ResolvedConfiguration
  private let context: MemberContext
  private let state = Mutex(State())

  /// `target` is that of the member's own flags.
  init(_ target: BackupTarget?, _ own: ResolvedConfiguration, _ context: MemberContext) {
    self.own = own
    self.context = context
    let archiver: Archiver? = target.map { makeArchiver($0, after: .zero) }
    state.withLock {
      $0.archiver = archiver
      $0.plan = archiver == nil ? nil : Plan(own.source)
    }
  }

  /// Makes the replica keep the entries that may not be uploaded yet. Call it before the replica's first turn.
  static func holdLog(of machine: ReplicaMachine, _ files: MemberFiles, _ own: ServerConfiguration)
  {
    let source = EffectiveSettings(own, machine.tables.settings).configuration
    guard !source.backupURL.isEmpty || files.replaysSettings else { return }
    machine.holdLogForBackup(bytesMax: source.effectiveBackupBufferBytes)
  }

  /// Nil while the member has no backup target.
  var archiver: Archiver? { state.withLock { $0.archiver } }

  /// Acts on the settings of the table with that version. `keepsLog`: whether the log stays held although there is no backup.
  func follow(
    _ settings: EffectiveSettings,
    version: UInt64,
    keepsLog: Bool,
    open: (_ url: String, @escaping @Sendable () throws -> BackupTarget?) async throws ->
      BackupTarget?
  ) async throws {
    let plan = Plan(settings.configuration)
    let isReplaced: Bool = state.withLock { $0.plan != plan }
    var lastUploadable = LogIndex.zero
    if isReplaced || plan == nil {
      await retire()
      lastUploadable = await holdLog(bytesMax: plan?.bufferBytes, keepsLog: keepsLog)
    }
    if isReplaced, let plan,
      let target = try await open(plan.url, { [own] in try settings.openBackupTarget(own) })
    {
      let new: Archiver = makeArchiver(target, after: lastUploadable)
      state.withLock { state in
        guard !state.isStopped else { return }
        state.archiver = new
        state.plan = plan
      }
    }
    // A value that the member cannot use is a failure, and not the end of the backup.
    if plan == nil, !keepsLog, settings[.backupURL].problem == nil { close(version: version) }
    state.withLock { state in
      guard let archiver = state.archiver, !state.isStopped else { return }
      archiver.confirmSettings(version: version)
      if state.job == nil { state.job = Task { await archiver.run() } }
    }
  }

  /// Ends the archiver's background job. Its uploads continue until `stop`.
  func endJob() async {
    let job: Task<Void, Never>? = state.withLock { $0.job }
    job?.cancel()
    await job?.value
  }

  /// See `Archiver.stop`. No archiver starts afterwards.
  func stop() {
    state.withLock { $0.isStopped = true }
    archiver?.stop()
  }

  private func close(version: UInt64) {
    guard context.status.backupRecord != nil, context.status.role.mayPropose else { return }
    let closer = HistoryCloser(ArchivedMember(context, own))
    let wakeups = Mailbox<Void>()
    let job = Task {
      await BlockingWork.runJob(name: "martlet-close", closing: wakeups) {
        closer.run(settingsVersion: version, wakeups)
      }
    }
    state.withLock { $0.job = job }
  }

  private func retire() async {
    archiver?.stop()
    await endJob()
    state.withLock {
      $0.archiver = nil
      $0.plan = nil
      $0.job = nil
    }
  }

  /// Returns the applied index.
  private func holdLog(bytesMax: Int?, keepsLog: Bool) async -> LogIndex {
    var call = keepsLog ? ReplicaCall.position() : .endBackupHold()
    if let bytesMax { call = .holdLogForBackup(bytesMax: bytesMax) }
    return await context.local.replica.call(call)?.index ?? .zero
  }

  private func makeArchiver(_ target: BackupTarget, after index: LogIndex) -> Archiver {
    Archiver(target, member: ArchivedMember(context, own), after: index)
  }
}
