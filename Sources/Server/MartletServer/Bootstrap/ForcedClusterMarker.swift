import Glibc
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

  var exists: Bool { access(path, F_OK) == 0 }

  func create() throws(StartError) {
    try sync(path, flags: O_WRONLY | O_CREAT)
    try sync(directory, flags: O_RDONLY)
  }

  func remove() throws(StartError) {
    guard exists else { return }
    guard unlink(path) == 0 else { throw failure(path) }
    try sync(directory, flags: O_RDONLY)
  }

  private func sync(_ file: String, flags: Int32) throws(StartError) {
    let descriptor = open(file, flags | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw failure(file) }
    defer { close(descriptor) }
    guard fsync(descriptor) == 0 else { throw failure(file) }
  }

  private func failure(_ file: String) -> StartError {
    .failed(
      "cannot record the use of --force-new-cluster: \(file): \(String(cString: strerror(errno)))"
    )
  }
}
