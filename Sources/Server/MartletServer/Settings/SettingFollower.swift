import Logging
import MartletArchiver
import MartletBase
import MartletConfiguration
import MartletMember
import MartletMembership
import MartletProto
import MartletReplica
import MartletServices
import MartletTelemetry
import MartletThreads
import Synchronization

/// Makes the backup and the audit log follow the cluster's settings, and retries what fails. `EffectiveSettings` decides;
/// the replica follows the quota and compaction itself. Thread-safe.
final class SettingFollower: MemberSettingSource {
  /// Everything beside the member's flags and role that the decision depends on.
  struct Input: Equatable {
    var table: SettingTable
    var isReadReplica: Bool
    var isBackupPaused: Bool
  }

  private struct State {
    var effective: EffectiveSettings
    /// What the member has last acted on, and whether it was ready then.
    var followed: (input: Input, wasReady: Bool)?
    /// Until then the member may be replaying earlier values, which must not take effect.
    var isReady = false
  }

  private static let openTimeout = Duration.seconds(4)
  private static let retryInterval = Duration.seconds(2)
  private static let startTimeout = Duration.seconds(10)
  private static let reportTimeout = Duration.seconds(3)

  let own: ResolvedConfiguration
  let context: MemberContext
  let backup: BackupSwitch
  private let work = BlockingWork()
  private let loops: LoopTable
  private let state: Mutex<State>
  private let wakeUps = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  init(
    _ own: ResolvedConfiguration,
    _ context: MemberContext,
    loops: LoopTable,
    backup: BackupSwitch
  ) {
    self.own = own
    self.context = context
    self.loops = loops
    self.backup = backup
    state = Mutex(State(effective: EffectiveSettings(own.source, SettingTable())))
  }

  var effective: EffectiveSettings { state.withLock { $0.effective } }

  var input: Input {
    let status = context.status
    let (table, isBackupPaused) = status.settingState
    let isReadReplica: Bool = status.memberList[context.memberID]?.isReadReplica == true
    return Input(table: table, isReadReplica: isReadReplica, isBackupPaused: isBackupPaused)
  }

  func decide(_ input: Input) -> EffectiveSettings {
    EffectiveSettings(
      own.source,
      input.table,
      role: context.status.role,
      isReadReplica: input.isReadReplica,
      isBackupPaused: input.isBackupPaused
    )
  }

  /// The background job.
  func run() async {
    let changes = context.status.tableChanges
    let wake = wakeUps.continuation
    let forwarder = Task { for await _ in changes { wake.yield() } }
    var retry: Task<Void, Never>?
    wake.yield()
    for await _ in wakeUps.stream {
      let input = input
      let now = state.withLock { $0 }
      if let followed = now.followed {
        let isCurrent: Bool = followed.input == input && followed.wasReady && retry == nil
        guard now.isReady, !isCurrent else { continue }
      }
      retry.take()?.cancel()
      guard await !follow(input, isReady: now.isReady) else { continue }
      retry = Task { if await Task.pause(for: Self.retryInterval) { wake.yield() } }
    }
    forwarder.cancel()
    retry?.cancel()
    await backup.endJob()
  }

  /// Called when the member has caught up, before it serves clients. Waits for a limited time until the settings are in effect.
  func begin() async {
    if context.files.replaysSettings { _ = await context.local.waitUntilUpToDate() }
    state.withLock { $0.isReady = true }
    wakeUps.continuation.yield()
    guard context.status.settings.version > 0 else { return }
    await wait(for: context.status.settings.version, atMost: Self.startTimeout)
  }

  func report(after version: UInt64) async -> Martletpb.MemberSettings {
    await wait(for: version, atMost: Self.reportTimeout)
    return Martletpb.MemberSettings(effective, of: context.memberID.rawValue)
  }

  private func wait(for version: UInt64, atMost timeout: Duration) async {
    let deadline = ContinuousClock.now + timeout
    while state.withLock({ $0.followed?.input.table.version ?? 0 }) < version, .now < deadline {
      guard await Task.pause(for: .milliseconds(5)) else { return }
    }
  }

  /// Returns false if something has failed that may succeed later.
  private func follow(_ input: Input, isReady: Bool) async -> Bool {
    let decided: EffectiveSettings = decide(input)
    var result = decided
    var hasSucceeded = true
    let (auditFailure, _) = await concurrently {
      await self.followAudit(decided, input.table)
    } and: {
      do {
        try await backup.follow(decided, version: input.table.version, keepsLog: !isReady) {
          try await open($0, within: Self.openTimeout, $1)
        }
      } catch {
        result.note("\(error)", of: .backupURL, using: "")
        hasSucceeded = false
      }
    }
    if let failure = auditFailure {
      result.note(failure, of: .auditLog, using: context.audit?.settings.path ?? "")
      hasSucceeded = false
    }
    guard !Task.isCancelled else { return true }
    let previous: EffectiveSettings = state.withLock { state in
      state.followed = (input, isReady)
      return exchange(&state.effective, with: result)
    }
    log(result, after: previous)
    return hasSucceeded
  }

  /// Opens or tries a file or a target, which may hang.
  func open<Value: Sendable>(
    _ subject: String,
    within timeout: Duration,
    _ body: @escaping @Sendable () throws -> Value
  ) async throws(ConfigurationError) -> Value {
    do {
      return try await work.run(name: "martlet-setting", about: subject, within: timeout, body)
    } catch {
      throw ConfigurationError.invalid("\(error)").aboutSetting
    }
  }

  /// Returns why the new log cannot be opened. The previous one then continues.
  private func followAudit(_ decided: EffectiveSettings, _ table: SettingTable) async -> String? {
    let wanted = AuditSettings(decided.configuration)
    let old = context.audit
    guard wanted != old?.settings else { return nil }
    var new: AuditLog?
    do {
      if let wanted {
        new = try await open(wanted.path, within: Self.openTimeout) { [context] in
          try decided.openAuditLog(logger: context.logger)
        }
      }
    } catch {
      return error.message
    }
    await loops.replaceAuditLog(with: new, in: context)
    // At the start, only the stored settings are added to the member's flags.
    let isStart: Bool = state.withLock { $0.followed == nil }
    if !isStart, let change = table.entries.last(where: { $0.name.hasPrefix("audit-") }) {
      old?.noteClosing(for: change.name, by: change.author)
    }
    // Both may use the same file, so the new one only buffers until then.
    await old?.stop()
    new?.start(metrics: context.metrics)
    return nil
  }

  private func log(_ new: EffectiveSettings, after old: EffectiveSettings) {
    for setting in ClusterSetting.allCases where new[setting] != old[setting] {
      let value: EffectiveSettings.Value = new[setting]
      var fields: Logger.Metadata = ["setting": "\(setting.name)", "value": "\(value.text)"]
      if let problem = value.problem {
        fields["cause"] = "\(problem)"
        context.logger.warning("cannot use the cluster's setting", metadata: fields)
      } else if value.overrides {
        context.logger.warning("a flag overrides the cluster's setting", metadata: fields)
      } else {
        context.logger.notice("a setting has taken effect", metadata: fields)
      }
    }
  }
}
