import MartletBackupFormat
import MartletBase
import MartletReplica

/// Why a standby may differ from its primary although it has applied the whole backup. It does not prevent a promotion.
package enum StandbyWarning: Equatable, Sendable, CustomStringConvertible {
  case suspectData
  case newerHistory(url: String)
  case closed
  case silent

  /// Returns nil if the standby follows a live history.
  package init?(_ state: FollowerStatus.State) {
    let end: LogIndex = max(state.available?.index ?? .zero, state.applied?.index ?? .zero)
    if let url = state.newerHistory {
      self = .newerHistory(url: url)
    } else if state.isSuspect {
      self = .suspectData
    } else if state.closedAt > .zero, state.closedAt >= end {
      self = .closed
    } else if state.heartbeat.silence > BackupHeartbeat.silenceMax {
      self = .silent
    } else {
      return nil
    }
  }

  /// Whether only an empty data directory ends it.
  package var needsReload: Bool { self != .closed && self != .silent }

  package var description: String {
    switch self {
    case .suspectData:
      "the primary has found wrong data at a member, and this standby's base snapshot may have it too"
    case .newerHistory(let url):
      "the backup has a newer history, \(url), whose changes are missing here"
    case .closed:
      "the primary has stopped backing up to this URL, so its later changes are missing here"
    case .silent:
      "the backup has had no heartbeat for more than \(BackupHeartbeat.silenceMax.components.seconds) "
        + "seconds. Unless the primary has been down since, its later changes are missing here"
    }
  }
}
