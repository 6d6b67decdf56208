import MartletFlags
import MartletReplica
import MartletTerminal

/// A value that `martletctl setting set` can change for all members.
///
/// Key files and `--backup-instance-role` are no settings: they belong to the machine's owner.
package enum ClusterSetting: String, CaseIterable, Sendable {
  case auditLog = "audit-log"
  case auditLogMaxBackups = "audit-log-max-backups"
  case auditLogMaxSize = "audit-log-max-size"
  case auditReads = "audit-reads"
  case autoCompactionMode = "auto-compaction-mode"
  case autoCompactionRetention = "auto-compaction-retention"
  case backupBufferBytes = "backup-buffer-bytes"
  case backupRetention = "backup-retention"
  case backupUploadInterval = "backup-upload-interval"
  case backupURL = "backup-url"
  case backupVerifyInterval = "backup-verify-interval"
  case quotaBackendBytes = "quota-backend-bytes"
  case requireEncryption = "require-encryption"

  /// Throws an error that names the nearest setting. It does not repeat an unknown name, which may be a misplaced secret.
  package init(name: String) throws(ConfigurationError) {
    guard let setting = Self(rawValue: name) else {
      if FlagTable.flag(name) != nil {
        throw .invalid("--\(name) is a flag of each member, and cannot be set for the cluster")
      }
      let hint = NearestName.hint(for: String(name.prefix(64)), among: Self.allCases.map(\.name))
      throw .invalid("there is no such setting; see `martletctl setting list`.\(hint)")
    }
    self = setting
  }

  package var name: String { rawValue }

  /// Nil for `require-encryption`, which no member may override.
  package var flag: ServerFlag? { FlagTable.flag(name) }

  package var concernsBackup: Bool { name.hasPrefix("backup-") }
  package var concernsAudit: Bool { name.hasPrefix("audit-") }

  /// Checks what does not depend on a member or on other settings, and returns the text to store. No error repeats a URL.
  package func checked(_ text: String) throws(ConfigurationError) -> String {
    guard text.utf8.count <= SettingTable.valueBytesMax else {
      throw .invalid("\(name): the value is longer than \(SettingTable.valueBytesMax) bytes")
    }
    guard !text.unicodeScalars.contains(where: { $0.properties.generalCategory == .control })
    else { throw .invalid("\(name): the value contains a control character") }
    guard let flag else {
      guard let value = GoValue.bool(text) else {
        throw .invalid("\(name): expected true or false")
      }
      return String(value)
    }
    let text: String = try withoutUnit(text)
    var trial = ServerConfiguration()
    try apply(text, of: flag, to: &trial)
    switch self {
    case .auditLog: try SettingPaths.checkForm(ofAuditLog: text)
    case .auditReads: trial.auditLog = "audit.log"
    case .autoCompactionMode: return trial.autoCompactionMode
    default: break
    }
    do throws(ConfigurationError) {
      if self != .auditLog { try trial.checkNumbers() }
      try trial.checkBackupURL()
      // A number is valid in every mode, but may be too many hours.
      if UInt64(trial.autoCompactionRetention) != nil { trial.autoCompactionMode = "revision" }
      _ = try trial.compactionMode(quotaBytes: nil)
    } catch {
      throw error.aboutSetting
    }
    return text
  }

  /// Converts a size such as `8GiB` to the integer that the flag takes, and that members of all releases understand.
  private func withoutUnit(_ text: String) throws(ConfigurationError) -> String {
    guard name.hasSuffix("-bytes"), GoValue.integer(text) == nil, UInt64(text) == nil,
      TypographicMark.objection(to: text) == nil
    else { return text }
    guard let bytes = ByteCount.parse(text) else {
      throw .invalid("\(name): expected an integer, or a size such as 8GiB")
    }
    return String(bytes)
  }

  func apply(
    _ text: String,
    of flag: ServerFlag,
    to configuration: inout ServerConfiguration
  ) throws(ConfigurationError) {
    do throws(ServerFlag.Mismatch) {
      if let objection = TypographicMark.objection(to: text) {
        throw ServerFlag.Mismatch(objection)
      }
      try flag.apply(text, to: &configuration, allowsNanoseconds: false)
    } catch {
      throw .invalid("\(name): \(error.expected)")
    }
  }
}

extension ConfigurationError {
  /// An error about a flag, as a clause about the setting of that name.
  package var aboutSetting: ConfigurationError {
    let text: Substring = message.drop { $0 == "-" }
    return .invalid(String(text.hasSuffix(".") ? text.dropLast() : text))
  }
}

extension ServerConfiguration {
  /// The defaults of this kind of member.
  private var defaults: ServerConfiguration {
    var defaults = ServerConfiguration()
    if managed?.keepsOldAccess == false {
      defaults.autoCompactionMode = ManagedSettings.compactionMode
    }
    return defaults
  }

  /// `given` has the names of the flags that the member's owner has set.
  mutating func noteRestatedDefaults(among given: Set<String>) {
    let flags: [ServerFlag] = ClusterSetting.allCases.compactMap(\.flag)
    restatedDefaults = given.intersection(flags.filter(hasDefault).map(\.name))
  }

  func checkSettingDirectories() throws(ConfigurationError) {
    for path in settingDirectories where !path.hasPrefix("/") {
      throw .invalid("--setting-dirs takes absolute paths (is \(path.debugDescription)).")
    }
  }

  private func hasDefault(_ flag: ServerFlag) -> Bool {
    flag.changedText(in: self) == flag.changedText(in: defaults)
  }

  /// Whether the member's owner has chosen the flag's value, which then takes precedence over the cluster's.
  func hasOwn(_ flag: ServerFlag) -> Bool {
    restatedDefaults.contains(flag.name) || !hasDefault(flag)
  }
}
