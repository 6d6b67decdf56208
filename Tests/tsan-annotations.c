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
#define AWAIT "swift_continuation_await"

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

#define ASYNC __attribute__((swiftasynccall))
#define CONTEXT __attribute__((swift_async_context))

METHOD void *swift_task_getCurrent(void);

// The beginning of the runtime's AsyncContext.
struct context;
typedef ASYNC void resume_function(CONTEXT struct context *);
struct context {
  struct context *parent;
  resume_function *resume;
};

ASYNC void real_await(struct context *context) __asm__("__real_" AWAIT);
ASYNC void await(struct context *context) __asm__("__wrap_" AWAIT);

static _Thread_local resume_function *real_resume;

// The thread that resumed the continuation has released the task.
static ASYNC void acquire_and_resume(CONTEXT struct context *context) {
  __tsan_acquire(swift_task_getCurrent());
  return real_resume(context);
}

// The runtime calls `resume` only if the task does not suspend, and then on this thread. Otherwise it uses an earlier copy.
ASYNC void await(struct context *context) {
  real_resume = context->resume;
  context->resume = acquire_and_resume;
  return real_await(context);
}
