// Tells Thread Sanitizer about contended locks of Synchronization.Mutex on Linux.
//
// An uncontended lock or unlock is an atomic operation that is inlined into the caller, so the
// sanitizer sees it. The contended paths are functions in libswiftSynchronization, which is not
// instrumented: without these wrappers, correctly locked accesses are reported as races. The
// wrappers add the ordering that the mutex guarantees and nothing else, so no race is hidden.
//
// Tests/run links this file with --wrap for each of the three symbols below. If a toolchain renames one of the
// functions, linking fails.

#include <stdbool.h>
#include <stdint.h>

#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define TRY_LOCK "$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"

// The mutex is `self` of a Swift method. Its address is that of the word that the inlined paths use.
#define METHOD __attribute__((swiftcall))
#define SELF __attribute__((swift_context))

void __tsan_acquire(void *address);
void __tsan_release(void *address);

METHOD void real_lock(uint32_t thread, SELF void *mutex) __asm__("__real_" LOCK);
METHOD void lock(uint32_t thread, SELF void *mutex) __asm__("__wrap_" LOCK);
METHOD bool real_try_lock(SELF void *mutex) __asm__("__real_" TRY_LOCK);
METHOD bool try_lock(SELF void *mutex) __asm__("__wrap_" TRY_LOCK);
METHOD void real_unlock(SELF void *mutex) __asm__("__real_" UNLOCK);
METHOD void unlock(SELF void *mutex) __asm__("__wrap_" UNLOCK);

METHOD void lock(uint32_t thread, SELF void *mutex) {
  real_lock(thread, mutex);
  __tsan_acquire(mutex);
}

METHOD bool try_lock(SELF void *mutex) {
  bool is_locked = real_try_lock(mutex);
  if (is_locked) __tsan_acquire(mutex);
  return is_locked;
}

METHOD void unlock(SELF void *mutex) {
  __tsan_release(mutex);
  real_unlock(mutex);
}
