import Glibc
import MartletBase

/// A mutex with a condition variable on the monotonic clock.
@usableFromInline
final class Condition {
  private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
  private let variable = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)

  init() {
    pthread_mutex_init(mutex, nil)
    var attributes = pthread_condattr_t()
    pthread_condattr_init(&attributes)
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
    pthread_cond_init(variable, &attributes)
    pthread_condattr_destroy(&attributes)
  }

  deinit {
    pthread_cond_destroy(variable)
    pthread_mutex_destroy(mutex)
    variable.deallocate()
    mutex.deallocate()
  }

  @usableFromInline
  func lock() { pthread_mutex_lock(mutex) }

  @usableFromInline
  func unlock() { pthread_mutex_unlock(mutex) }

  /// Releases the lock while it sleeps, and may wake spuriously. Returns false if the deadline has passed.
  @usableFromInline
  func wait(until deadline: MonotonicTime?) -> Bool {
    if let system = CurrentSystem.virtual {
      unlock()
      defer { lock() }
      return system.wait(for: ObjectIdentifier(self), until: deadline?.nanoseconds)
    }
    guard var limit = deadline?.timespec else {
      pthread_cond_wait(variable, mutex)
      return true
    }
    return pthread_cond_timedwait(variable, mutex, &limit) != ETIMEDOUT
  }

  @usableFromInline
  func signal() {
    CurrentSystem.virtual?.wake(ObjectIdentifier(self))
    pthread_cond_signal(variable)
  }

  func broadcast() {
    CurrentSystem.virtual?.wake(ObjectIdentifier(self))
    pthread_cond_broadcast(variable)
  }
}
