package import MartletProto

/// The part of a cluster's view that concerns its backup.
package struct BackupOverview: Sendable {
  /// The member that uploads; nil if none does.
  package let uploaderID: UInt64?
  /// Nil unless the endpoint is a standby.
  package let standby: Martletpb.StandbyReport?
  package let problems: [Problem]

  package init(_ view: ClusterView) {
    uploaderID = view.uploader?.member.id
    standby = view.standby
    var narrowed = view
    narrowed.settings.removeAll { !$0.name.hasPrefix("backup-") }
    problems = view.deployed(view.standbyProblems + narrowed.settingProblems + view.backupProblems)
  }
}
