import Glibc
import MartletEtcdFiles

/// A file that is being written from its beginning to its end.
struct NewFile: ~Copyable {
  private let path: String
  private let descriptor: Int32

  /// Makes the file, which must not exist. Only its owner may read it.
  init(path: String) throws(MigrationError) {
    self.path = path
    descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw .failed(operation: "making \(path)", code: errno) }
  }

  deinit {
    close(descriptor)
  }

  func append(_ bytes: UnsafeRawBufferPointer) throws(MigrationError) {
    var rest = bytes
    while !rest.isEmpty {
      let count = write(descriptor, rest.baseAddress, rest.count)
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { throw .failed(operation: "writing \(path)", code: errno) }
      rest = UnsafeRawBufferPointer(rebasing: rest[count...])
    }
  }

  /// Makes the content durable.
  func sync() throws(MigrationError) {
    guard fsync(descriptor) == 0 else { throw .failed(operation: "syncing \(path)", code: errno) }
  }
}
