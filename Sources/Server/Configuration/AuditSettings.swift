import MartletBase

/// The checked flags of the audit log.
package struct AuditSettings: Equatable, Sendable {
  package let path: String
  /// Reads and watches of keys with these prefixes are recorded.
  package let readPrefixes: [[UInt8]]
  /// Nil if the member does not rotate the file.
  package let rotation: LogRotation?
  /// The most bytes of lines that wait for the disk.
  package let bufferBytesMax: Int

  /// May end a prefix in `--audit-reads`, and alone stands for all keys.
  fileprivate static let wildcard = UInt8(ascii: "*")

  /// Nil if there is no audit log.
  package init?(_ source: ServerConfiguration) {
    guard !source.auditLog.isEmpty else { return nil }
    path = source.auditLog
    bufferBytesMax = source.memory.auditBufferBytesMax
    readPrefixes = source.auditReads.map { Array($0.utf8.prefix { $0 != Self.wildcard }) }
    var rotation = LogRotation()
    rotation.fileBytesMax = source.auditLogMaxSizeMebibytes << 20
    rotation.backupsMax = source.auditLogMaxBackups
    self.rotation = source.auditLogMaxSizeMebibytes > 0 ? rotation : nil
  }
}

extension ServerConfiguration {
  func checkAudit() throws(ConfigurationError) {
    try Self.check(
      auditLogMaxSizeMebibytes,
      in: 0...LogRotation.fileMebibytesMax,
      "audit-log-max-size"
    )
    try Self.check(auditLogMaxBackups, in: 0...LogRotation.countMax, "audit-log-max-backups")
    guard auditReads.isEmpty || !auditLog.isEmpty else {
      throw .invalid("--audit-reads requires --audit-log.")
    }
    for prefix in auditReads where prefix.utf8.dropLast().contains(AuditSettings.wildcard) {
      throw .invalid(
        "--audit-reads takes prefixes, so * can only be at the end (is \(prefix.debugDescription))."
      )
    }
    guard LogSettings.Output(auditLog) == .file(auditLog) else {
      throw .invalid(
        "--audit-log must name a file, not \(auditLog). For a file of that name, use ./\(auditLog)."
      )
    }
    guard auditLog.isEmpty || !logOutputs.contains(auditLog) else {
      throw .invalid("--audit-log and --log-outputs must name different files.")
    }
  }
}

extension FlagTable {
  static let audit: [ServerFlag] = [
    ServerFlag(
      "audit-log",
      .text(\.auditLog),
      "File that gets one JSON line for each write, administrative call, login and denial."
    ),
    ServerFlag(
      "audit-reads",
      .list(\.auditReads),
      "Comma-separated key prefixes whose reads and watches are also audited; * for all keys."
    ),
    ServerFlag(
      "audit-log-max-size",
      .integer(\.auditLogMaxSizeMebibytes),
      "Size in MiB at which the audit log is rotated; 0 disables rotation."
    ),
    ServerFlag(
      "audit-log-max-backups",
      .integer(\.auditLogMaxBackups),
      "Number of rotated audit logs to keep; 0 keeps all."
    ),
  ]
}
