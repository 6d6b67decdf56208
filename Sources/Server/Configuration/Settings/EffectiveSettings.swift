import MartletFlags
package import MartletMembership
import MartletObjectStore
package import MartletReplica

/// Decides which value a member uses for each setting: its own flag, or else the cluster's value if it may use that, or else
/// the default. It has no I/O, and accepts any table, so no setting can keep a member from starting.
package struct EffectiveSettings: Sendable {
  package enum Source: Sendable { case standard, setting, flag }

  package struct Value: Equatable, Sendable {
    package var text: String
    package var source: Source
    /// Whether the member's flag differs from the cluster's value.
    package var overrides = false
    /// Why the member does not use the cluster's value.
    package var problem: String?
  }

  package static let pausedBackup =
    "paused, because the value comes from the cluster that this one was restored, recovered or promoted from"

  /// The member's flags with the settings that it uses.
  package private(set) var configuration: ServerConfiguration
  private var values: [ClusterSetting: Value] = [:]

  /// `own` must be valid. A read replica never leads, so it ignores the settings of the backup.
  package init(
    _ own: ServerConfiguration,
    _ table: SettingTable,
    role: MemberRole = .member,
    isReadReplica: Bool = false,
    isBackupPaused: Bool = false
  ) {
    configuration = own
    for setting in ClusterSetting.allCases {
      let isIgnored = !role.usesClusterSettings || (isReadReplica && setting.concernsBackup)
      decide(setting, isIgnored ? nil : table[setting.name], own)
    }
    if isBackupPaused {
      withdraw(.backupURL, Self.pausedBackup, own)
    } else if table.requiresEncryption, own.effectiveBackupKeyFiles.isEmpty {
      withdraw(.backupURL, "the cluster requires encryption, and this member has no key", own)
    }
    do {
      _ = try configuration.compactionMode(quotaBytes: nil)
    } catch {
      withdraw(.autoCompactionMode, error.aboutSetting.message, own)
      withdraw(.autoCompactionRetention, error.aboutSetting.message, own)
    }
  }

  package subscript(setting: ClusterSetting) -> Value {
    values[setting] ?? Value(text: "", source: .standard)
  }

  package var space: SpaceRules {
    let quotaBytes: Int? = configuration.quotaBytes
    let compaction: CompactionPolicy.Mode? = try? configuration.compactionMode(
      quotaBytes: quotaBytes
    )
    return SpaceRules(quotaBytes: quotaBytes, compaction: compaction)
  }

  /// Records that the member has failed to act on a value, and uses `text` meanwhile.
  package mutating func note(_ problem: String, of setting: ClusterSetting, using text: String) {
    let source: Source = self[setting].source
    values[setting] = Value(
      text: text,
      source: text.isEmpty && source == .setting ? .standard : source,
      problem: problem
    )
  }

  private mutating func decide(
    _ setting: ClusterSetting,
    _ text: String?,
    _ own: ServerConfiguration
  ) {
    guard let flag = setting.flag else { return decideEncryption(text, own) }
    var value = Value(text: flag.text(in: own), source: .standard)
    if own.hasOwn(flag) { value.source = .flag }
    defer { values[setting] = value }
    guard let text else { return }
    var changed = configuration
    do throws(ConfigurationError) {
      try setting.apply(try setting.checked(text), of: flag, to: &changed)
      guard value.source != .flag else {
        let texts: [String] = [value.text, flag.text(in: changed)]
        value.overrides = Set(TextList.items(texts[0])) != Set(TextList.items(texts[1]))
        return
      }
      if setting == .auditLog { changed.auditLog = try SettingPaths(own).auditLog(text) }
      if setting == .backupURL, let directory = changed.backupDirectory {
        try SettingPaths(own).checkIsAllowed(directory)
      }
    } catch {
      if value.source != .flag { value.problem = error.message }
      return
    }
    configuration = changed
    value = Value(text: text, source: .setting)
  }

  private mutating func decideEncryption(_ text: String?, _ own: ServerConfiguration) {
    let hasKey: Bool = !own.encryptionKeyFile.isEmpty
    var value = Value(text: text ?? "\(hasKey)", source: text == nil ? .standard : .setting)
    if text == "true", !hasKey {
      value = Value(text: "false", source: .standard, problem: "it has no --encryption-key-file")
    }
    values[.requireEncryption] = value
  }

  /// Returns to the default, if the member uses the cluster's value.
  private mutating func withdraw(
    _ setting: ClusterSetting,
    _ problem: String,
    _ own: ServerConfiguration
  ) {
    guard self[setting].source == .setting, let flag = setting.flag else { return }
    let text: String = flag.text(in: own)
    try? flag.apply(text, to: &configuration, allowsNanoseconds: false)
    values[setting] = Value(text: text, source: .standard, problem: problem)
  }

}

extension ServerConfiguration {
  /// The directory of a `file://` backup.
  package var backupDirectory: String? { (try? ObjectStoreURL(backupURL))?.directory }
}
