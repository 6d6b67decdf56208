import Glibc
import MartletFiles
import MartletMemberFiles

/// An empty file that makes starts verify the whole store instead of reading its index, until one of them succeeds. Otherwise a member
/// that has stopped because of a damaged record would start again, and accept writes until it next reads that record.
///
/// Failures are ignored: without the marker, the scrub after a start finds the damage again.
struct DamagedStoreMarker {
  private let path: String

  init(_ directory: DataDirectory) {
    path = directory.databasePath + "/verify-at-start"
  }

  var exists: Bool { Files.exists(path) }

  func create() {
    try? OpenFile(path, flags: O_WRONLY | O_CREAT).close()
    try? Files.syncDirectory(Files.parent(of: path))
  }

  func remove() {
    if exists { try? Files.remove(path) }
  }
}
