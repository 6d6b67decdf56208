import MartletBase
import MartletReplica

/// Why a point cannot be restored, and which one can.
package struct RestoreFailure: Error, CustomStringConvertible {
  package var cause: String
  /// The latest point that can be restored; nil if there is none.
  package var latest: RestorePoint?
  /// The URL of its history, if the given URL has several.
  var historyURL: String?
  /// The start of the next window, if `latest` is only the latest point before the requested one.
  var continuation: RestorePoint?
  /// Whether the cause is the reader's access or keys, so that the backup may be intact.
  var concernsAccess = false

  package var description: String {
    guard let latest else {
      return "\(cause); no point can be restored\(concernsAccess ? " until this is resolved" : "")"
    }
    let later = continuation.map { "; the backup continues at \($0)" } ?? ""
    let from = historyURL.map { "--from \(ShellText.value($0, or: "URL")) " } ?? ""
    // Only the time selects the changes of users and leases that follow the last revision.
    let isReliable = ClockSetbacks().noting(.now, at: latest.time) == nil
    let point = isReliable ? "--at \(latest.time)" : "--rev \(latest.revision)"
    return "\(cause)\(later); the latest \(continuation == nil ? "" : "earlier ")point that can be "
      + "restored is \(latest): use \(from)\(point)"
  }
}

/// A URL has several histories, and the requested point does not select exactly one.
package struct AmbiguousHistory: Error, CustomStringConvertible {
  package let description: String

  init(_ catalogs: [BackupCatalog], of source: BackupSource, cause: String) {
    let lines = catalogs.map { catalog in
      let span = catalog.windows.first.flatMap { window in
        catalog.latest.map { "\(window.first) to \($0)" }
      }
      return
        "\n  --from \(ShellText.value(source.url(of: catalog), or: "URL"))  # \(span ?? "no point can be restored")"
    }
    description = "\(cause); select one:" + lines.joined()
  }
}
