import MartletFiles
import MartletMemberFiles

/// An empty file of a member that gets its first member table from peers or by discovery. It exists from before the identity is
/// written until the store has that table. A start that finds it asks for the table again.
struct BootstrapMarker {
  private let path: String

  init(_ directory: DataDirectory) {
    path = directory.path + "/member/BOOTSTRAPPING"
  }

  var exists: Bool { Files.exists(path) }

  func create() throws(FileError) {
    try AtomicFile.replace(path, with: [])
  }

  /// A marker that stays only costs the next start a request.
  func remove() {
    if exists { try? Files.remove(path) }
  }
}
