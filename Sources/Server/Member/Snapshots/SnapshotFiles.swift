import Glibc
import MartletFiles

/// Files of snapshots in the store's directory.
package enum SnapshotFiles {
  /// The beginning of the name that a snapshot from the leader has until it is installed.
  static let incomingPrefix = "incoming-"

  /// An unused path for a snapshot that is being received.
  package static func newIncomingPath(in directory: String) -> String {
    "\(directory)/\(incomingPrefix)\(UInt64.random(in: 0 ... .max))"
  }

  /// Removes a store's file and what opening it left beside it.
  package static func remove(_ path: String) {
    for name in [path, path + ".owner", path + "-lock"] { unlink(name) }
  }

  /// Removes the files of snapshots that an earlier run of the member left.
  package static func removeLeftovers(in directory: String) {
    for name in (try? Files.list(directory)) ?? [] {
      let isOurs =
        name.hasPrefix(incomingPrefix)
        || (name.hasPrefix("snapshot-") && name.hasSuffix(".tmp"))
      if isOurs { unlink("\(directory)/\(name)") }
    }
  }
}
