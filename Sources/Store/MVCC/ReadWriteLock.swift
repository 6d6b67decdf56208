#if canImport(Glibc)
import Glibc
#endif

/// Many readers or one writer; a waiting writer goes before new readers. Not recursive.
///
/// Lookups are readers that a writer can admit in the middle of its work, while other readers and writers keep waiting.
final class ReadWriteLock: @unchecked Sendable {
  private let readers = PosixReadWriteLock()
  private let lookups = PosixReadWriteLock()
  /// Guarded by `readers`.
  private var hasWriter = false

  @inline(__always)
  func lockForReading() { readers.lockForReading() }

  @inline(__always)
  func lockForWriting() {
    readers.lockForWriting()
    lookups.lockForWriting()
    hasWriter = true
  }

  /// Ends `lockForReading` or `lockForWriting`.
  @inline(__always)
  func unlock() {
    if hasWriter {
      hasWriter = false
      lookups.unlock()
    }
    readers.unlock()
  }

  @inline(__always)
  func lockForLookup() { lookups.lockForReading() }

  @inline(__always)
  func unlockLookup() { lookups.unlock() }

  /// Admits lookups while `body` runs, including those that are waiting. Only the writer may call it.
  func admittingLookups(_ body: () -> Void) {
    lookups.unlock()
    body()
    lookups.lockForWriting()
  }
}

private final class PosixReadWriteLock {
  // The lock is made for being shared; its memory does not move.
  private let lock = UnsafeMutablePointer<pthread_rwlock_t>.allocate(capacity: 1)

  init() {
    var attributes = pthread_rwlockattr_t()
    pthread_rwlockattr_init(&attributes)
    pthread_rwlockattr_setkind_np(
      &attributes,
      Int32(PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP)
    )
    let code = pthread_rwlock_init(lock, &attributes)
    precondition(code == 0, "pthread_rwlock_init: \(code)")
    pthread_rwlockattr_destroy(&attributes)
  }

  deinit {
    pthread_rwlock_destroy(lock)
    lock.deallocate()
  }

  @inline(__always)
  func lockForReading() {
    let code = pthread_rwlock_rdlock(lock)
    precondition(code == 0, "pthread_rwlock_rdlock: \(code)")
  }

  @inline(__always)
  func lockForWriting() {
    let code = pthread_rwlock_wrlock(lock)
    precondition(code == 0, "pthread_rwlock_wrlock: \(code)")
  }

  @inline(__always)
  func unlock() {
    pthread_rwlock_unlock(lock)
  }
}
