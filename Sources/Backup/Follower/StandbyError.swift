package import MartletBackupFormat
import MartletBase

/// Why a standby cannot follow its backup or be promoted, apart from `BackupError` and `ObjectStoreError`.
package enum StandbyError: Error, CustomStringConvertible {
  /// The segments after this state are missing.
  case gap(after: RestorePoint)
  /// The replica has applied nothing for a long time, although it has entries.
  case stalled
  case unresponsive(url: String)
  case notListed(url: String)
  case invalidStore(path: String)
  case revisionTooLarge

  package var description: String {
    switch self {
    case .gap(let point):
      "the backup lacks the changes after \(point), and has no later base snapshot yet"
    case .stalled: "the standby cannot write its log or its store; check its disk"
    case .unresponsive(let url): "\(url) does not respond"
    case .notListed(let url): "the standby has not listed \(url) since its start"
    case .invalidStore(let path): "\(path) has no valid metadata"
    case .revisionTooLarge: "the revision is too large to be raised"
    }
  }
}
