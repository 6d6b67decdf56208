/// A safety condition of the backup or the standby that the simulator disables, to show that it finds the consequence. Its `InjectedBug`
/// describes the cases. No other program creates a value, which `InjectionTests` checks.
package enum BackupBug: CaseIterable, Sendable {
  case formerLeaderUploads
  case keylessLeaderUploads
  case gapNotFilled
  case retentionIgnored
  case verifiedUnread
  case promotedUnflushed
  case backupNotReported
}
