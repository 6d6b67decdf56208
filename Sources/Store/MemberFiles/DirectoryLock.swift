import Glibc
import Synchronization

/// An exclusive flock on a file. The kernel releases it when the process ends in any way.
final class DirectoryLock: Sendable {
  private let descriptor: Mutex<Int32?>

  /// Takes the lock without waiting. Throws `.inUse` when it is already held, by this process or another.
  init(file: String, directory: String) throws(DataDirectoryError) {
    let descriptor = open(file, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw .failed(file: file, errno) }
    while flock(descriptor, LOCK_EX | LOCK_NB) != 0 {
      let code = errno
      if code == EINTR { continue }
      Glibc.close(descriptor)
      if code == EWOULDBLOCK { throw .inUse(directory, lockFile: file) }
      throw .failed(file: file, code)
    }
    self.descriptor = Mutex(descriptor)
  }

  deinit {
    release()
  }

  /// Releases the lock. Further calls do nothing.
  func release() {
    descriptor.withLock { descriptor in
      guard let open = descriptor.take() else { return }
      // Closing does not end the lock while a new child process still has the descriptor.
      flock(open, LOCK_UN)
      Glibc.close(open)
    }
  }
}
