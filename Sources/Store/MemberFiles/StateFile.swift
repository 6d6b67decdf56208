package import MartletFiles

/// The small files of a data directory, by their paths in it. `FORMAT.md` describes them.
package enum StateFile: String, CaseIterable, Sendable {
  case lock = "member/LOCK"
  case identity = "member/IDENTITY"
  case dataKey = "member/DATA-KEY"
  case members = "member/MEMBERS"
  case place = "member/PLACE"
  case copy = "member/COPY"
  case repair = "member/REPAIR"
  case repairHistory = "member/REPAIR-HISTORY"
  case scrub = "member/SCRUB"
  case crashes = "member/CRASHES"
  case diverged = "member/DIVERGED"
  case standby = "member/STANDBY"
  case etcd = "member/ETCD"
  case etcdFiles = "member/ETCD-FILES"
  case settings = "settings"
  case pod = "POD"

  // Markers.
  case bootstrapping = "member/BOOTSTRAPPING"
  case managed = "member/MANAGED"
  case forcedNewCluster = "member/db/forced-new-cluster"
  case raiseRevision = "member/db/raise-revision"
  case quotaExceeded = "member/db/quota-exceeded"
  case verifyAtStart = "member/db/verify-at-start"
  case firstStart = "first-start"
  case adopting = "adopting"
  case fenced = "FENCED"

  package func path(in dataDirectory: String) -> String { "\(dataDirectory)/\(rawValue)" }

  package func exists(in dataDirectory: String) -> Bool { Files.exists(path(in: dataDirectory)) }

  /// Creates or removes a marker, which is an empty file, durably.
  package func set(_ isSet: Bool, in dataDirectory: String) throws(FileError) {
    let path: String = path(in: dataDirectory)
    try isSet ? AtomicFile.replace(path, with: []) : RecordFile(path).remove()
  }
}
