import Glibc
package import MartletFiles
import MartletLog
package import MartletMemberFiles

/// The store and the log that the latest repair has set aside. Each is in a subdirectory `damaged` of its own directory,
/// which may be a file system of its own.
package struct DamagedFiles: Sendable {
  private let databasePath: String
  private let logPath: String

  private static let name = "/damaged"

  package init(_ directory: DataDirectory) {
    databasePath = directory.databasePath
    logPath = directory.logPath
  }

  package var paths: [String] { [databasePath + Self.name, logPath + Self.name] }

  package var exist: Bool { paths.contains(where: Files.exists) }

  package func remove() {
    for path in paths { Files.removeTree(path) }
  }

  /// Frees the space of files that have no content: reserves and spare segments.
  package func releaseReserves() {
    for directory in [databasePath, logPath] {
      for name in (try? Files.list(directory)) ?? [] where Self.isReserve(name) {
        unlink("\(directory)/\(name)")
      }
    }
  }

  /// Moves the store and the log here, durably. It may be repeated after a crash.
  package func setAside() throws(FileError) {
    for (directory, names) in try current() where !names.isEmpty {
      try Files.createDirectories(directory + Self.name)
      for name in names {
        try Files.move("\(directory)/\(name)", to: "\(directory)\(Self.name)/\(name)")
      }
      try Files.syncDirectory(directory + Self.name)
    }
    try syncDirectories()
  }

  /// Deletes the store and the log instead, and keeps the files that were set aside before.
  package func discardCurrent(keepsStore: Bool = false) throws(FileError) {
    for (directory, names) in try current() {
      for name in names where !keepsStore || name != DataDirectory.databaseName {
        try Files.remove("\(directory)/\(name)")
      }
    }
    try syncDirectories()
  }

  private func current() throws(FileError) -> [(directory: String, names: [String])] {
    let store = try Files.list(databasePath).filter { $0 == DataDirectory.databaseName }
    // `--wal-dir` may also hold files of others.
    let segments = try Files.list(logPath).filter {
      SegmentNames.isOwn($0) && $0 != SegmentNames.lock
    }
    return [(databasePath, store), (logPath, segments)]
  }

  private func syncDirectories() throws(FileError) {
    try Files.syncDirectory(databasePath)
    try Files.syncDirectory(logPath)
  }

  private static func isReserve(_ name: String) -> Bool {
    [DataDirectory.databaseName + ".reserve", "segment.reserve"].contains(name)
      || SegmentNames.isSpare(name)
  }
}
