import MartletFiles
import MartletMemberFiles

/// An empty file that exists from before a joining member writes its identity until its store has the first member table. A start
/// that finds it asks the peers for that table again.
struct JoinMarker {
  private let path: String

  init(_ directory: DataDirectory) {
    path = directory.path + "/member/JOINING"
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
