package import MartletInternalProto
package import MartletProto

/// Decides whether the only voter of a cluster may continue its history. Such a member has no peer that could tell it from a
/// copy of its data directory, so the backup's record binds the history to its place. The same holds for a copy of all voters.
package enum WriterStanding: Sendable {
  case original
  /// The recorded directory at another site: it has moved, or its whole disk was cloned. It continues the history only if no
  /// original has done so within `watchTime`.
  case displaced
  /// Another directory at another site. It begins a history of its own.
  case copy

  package static let watchTime: Duration = BackupHeartbeat.interval + .seconds(10)

  /// Several voters have one place, their lineage, with the member ID 0.
  package init(of own: Martletpb.BackupWriter?, recorded: Martletpb.BackupWriter?) {
    guard let own, let recorded, own.memberID == recorded.memberID, own.site != recorded.site else {
      self = .original
      return
    }
    self = own.inode == recorded.inode ? .displaced : .copy
  }
}
