import MartletFiles

// A restore builds a data directory in a staging directory: inside the target if that exists, and otherwise beside it.
extension DataDirectory {
  /// The name of a staging directory begins with this, or with the target's name and this if it is beside the target.
  package static let stagingPrefix = ".martletutl-"

  /// The staging directories of the restores to `path` that are running or were killed.
  package static func stagingDirectories(of path: String) -> [String] {
    let name = String(path.split(separator: "/").last ?? "")
    let places = [(path, stagingPrefix), (Files.parent(of: path), name + stagingPrefix)]
    return places.flatMap { folder, prefix -> [String] in
      let names = ((try? Files.list(folder)) ?? []).filter { $0.hasPrefix(prefix) }
      // The temporary file of a snapshot has such a name too.
      return names.map { "\(folder)/\($0)" }.filter { Files.exists($0 + "/.") }
    }
  }

  /// The folder that exists while a return to etcd replaces the member's files.
  package static func unfinishedReturn(in path: String) -> String { path + "/to-etcd" }

  /// Throws if a restore of `path`, or its return to etcd, has not finished. A member would found an empty cluster there.
  package static func refuseUnfinishedRestore(of path: String) throws(DataDirectoryError) {
    if Files.exists(unfinishedReturn(in: path) + "/NAME") { throw .unfinishedReturn(path) }
    guard !hasData(path: path), let staging = stagingDirectories(of: path).first
    else { return }
    throw .unfinishedRestore(path, staging: staging)
  }
}
