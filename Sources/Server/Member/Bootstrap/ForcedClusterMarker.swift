import Glibc
import MartletFiles
import MartletMemberFiles

/// An empty file that makes `--force-new-cluster` act only once. It is created when the flag acts or
/// is found needless, and removed by the next start without the flag.
struct ForcedClusterMarker {
  let path: String
  private let directory: String

  init(_ directory: DataDirectory) {
    self.directory = directory.databasePath
    path = directory.databasePath + "/forced-new-cluster"
  }

  var exists: Bool { Files.exists(path) }

  func create() throws(StartError) {
    try change(OpenFile(path, flags: O_WRONLY | O_CREAT).sync())
  }

  func remove() throws(StartError) {
    if exists { try change(Files.remove(path)) }
  }

  /// Makes a change in the directory, durably.
  private func change(_ operation: @autoclosure () throws(FileError) -> Void) throws(StartError) {
    do {
      try operation()
      try Files.syncDirectory(directory)
    } catch {
      throw .failed("cannot record the use of --force-new-cluster: \(error.path): \(error.reason)")
    }
  }
}
