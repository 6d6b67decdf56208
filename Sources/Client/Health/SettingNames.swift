/// The settings of this release, for completion and advice. The server decides which exist.
package enum SettingNames {
  package static let all: [String] = [
    "audit-log", "audit-log-max-backups", "audit-log-max-size", "audit-reads",
    "auto-compaction-mode", "auto-compaction-retention", "backup-buffer-bytes", "backup-retention",
    "backup-upload-interval", "backup-url", "backup-verify-interval", "quota-backend-bytes",
    "require-encryption",
  ]

  static let quota = "quota-backend-bytes"
  static let compaction: [String] = ["auto-compaction-mode", "auto-compaction-retention"]
}
