// Tells Thread Sanitizer about two orderings inside Swift's libraries, which are not instrumented:
//
// - A contended lock or unlock of Synchronization.Mutex on Linux. The uncontended ones are inlined atomic operations.
// - A continuation that is resumed before its task has suspended, so that the task continues after an atomic load.
//
// Without these wrappers, correct accesses are reported as races. They add only the ordering that the libraries
// guarantee, so no race is hidden.
//
// Tests/run links this file with --wrap for each symbol below. If a toolchain renames one of them, linking fails.

#include <stdbool.h>
#include <stdint.h>

#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define TRY_LOCK "$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"
#define DEALLOCATE "swift_task_dealloc"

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

METHOD void *swift_task_getCurrent(void);
METHOD void real_deallocate(void *memory) __asm__("__real_" DEALLOCATE);
METHOD void deallocate(void *memory) __asm__("__wrap_" DEALLOCATE);

// The thread that resumes a continuation releases the task. A checked continuation is awaited inside the runtime, where
// the linker cannot wrap a call. But when an asynchronous function returns, its caller first deallocates its context.
METHOD void deallocate(void *memory) {
  __tsan_acquire(swift_task_getCurrent());
  real_deallocate(memory);
}
