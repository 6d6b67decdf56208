#if canImport(Glibc)
import Glibc
#endif

/// Many readers or one writer; a waiting writer goes before new readers. Not recursive.
///
/// A writer can pause to admit readers in the middle of its work, while other writers keep waiting.
final class ReadWriteLock: @unchecked Sendable {
  /// Held by a writer from its beginning to its end.
  private let outer = PosixReadWriteLock()
  /// Released by a writer during its pauses.
  private let inner = PosixReadWriteLock()
  /// Guarded by `inner`.
  private var hasWriter = false

  /// May return during a writer's pause.
  @inline(__always)
  func lockForReading() { inner.lockForReading() }

  @inline(__always)
  func lockForWriting() {
    outer.lockForWriting()
    inner.lockForWriting()
    hasWriter = true
  }

  /// Returns false instead of waiting for another writer.
  func tryLockForWriting() -> Bool {
    guard outer.tryLockForWriting() else { return false }
    inner.lockForWriting()
    hasWriter = true
    return true
  }

  /// Ends `lockForReading` or `lockForWriting`.
  @inline(__always)
  func unlock() {
    guard hasWriter else { return inner.unlock() }
    hasWriter = false
    inner.unlock()
    outer.unlock()
  }

  /// Runs `body` as a reader that waits for a writer's end, and not only for its next pause. Not for event loops.
  func readingBetweenWriters<Result>(_ body: () -> Result) -> Result {
    outer.lockForReading()
    defer { outer.unlock() }
    return body()
  }

  /// Admits readers while `body` runs, including those that are waiting. Only the writer may call it.
  func admittingReaders(_ body: () -> Void) {
    hasWriter = false
    inner.unlock()
    body()
    inner.lockForWriting()
    hasWriter = true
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

  func tryLockForWriting() -> Bool { pthread_rwlock_trywrlock(lock) == 0 }

  @inline(__always)
  func unlock() {
    let code = pthread_rwlock_unlock(lock)
    precondition(code == 0, "pthread_rwlock_unlock: \(code)")
  }
}
