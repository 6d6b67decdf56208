import MartletArchiver
import MartletConfiguration
import MartletInternalProto
import MartletMember
import MartletProto
import MartletReplica
import MartletServices
import MartletTelemetry

// Tries a value on this member before it is stored.
extension SettingFollower {
  private static let catchUpTimeout = Duration.seconds(1)
  private static let checkTimeout = Duration.seconds(6)
  /// A smaller number was meant to have a unit. An empty store would fit into it.
  private static let quotaBytesMin: Int = 1025

  func refusal(of proposed: Martletpb.Setting, after version: UInt64) async -> String? {
    guard let setting = ClusterSetting(rawValue: proposed.name) else {
      return "its release does not have this setting"
    }
    _ = await context.status.wait(atMost: Self.catchUpTimeout) { [status = context.status] in
      status.settings.version >= version
    }
    var input: Input = input
    input.table.set(setting.name, to: proposed.value)
    if setting == .backupURL { input.isBackupPaused = false }
    // A quota is checked despite a flag, because `status` advises the removal of that flag.
    let candidate: EffectiveSettings =
      setting == .quotaBackendBytes
      ? EffectiveSettings(ServerConfiguration(), input.table) : decide(input)
    guard candidate[setting].source == .setting else { return candidate[setting].problem }
    do {
      try await tryOut(setting, of: candidate)
      return nil
    } catch {
      return error.message
    }
  }

  private func tryOut(
    _ setting: ClusterSetting,
    of candidate: EffectiveSettings
  ) async throws(ConfigurationError) {
    let source: ServerConfiguration = candidate.configuration
    switch setting {
    case .backupURL:
      let record: Martletpb.BackupRecord? = context.status.backupRecord
      try await open(source.backupURL, within: Self.checkTimeout) { [own] in
        try candidate.openBackupTarget(own)?.probe(after: record)
      }
    case .auditLog:
      try await open(source.auditLog, within: Self.checkTimeout) { [context] in
        _ = try candidate.openAuditLog(logger: context.logger)
      }
    case .quotaBackendBytes:
      let used: Int = context.quota.bytesUsed
      guard let quota = candidate.space.quotaBytes else { return }
      guard quota >= used else {
        throw .invalid("the store already uses \(used) bytes, so all writes would be rejected")
      }
      guard quota >= Self.quotaBytesMin else {
        throw .invalid(
          "with \(quota) bytes, almost all writes would be rejected; add a unit, as in 8GiB"
        )
      }
    default: break
    }
  }
}
