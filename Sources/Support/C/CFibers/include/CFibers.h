// Functions with stacks of their own, which take turns on one thread. The simulator runs threads as fibers, so that it decides
// their order. Swift cannot call the functions of <ucontext.h>.
#pragma once

typedef struct martlet_fiber martlet_fiber;

/// Returns NULL for lack of memory. `body` begins in the first `martlet_fiber_resume`.
martlet_fiber *_Nullable martlet_fiber_create(void (*_Nonnull body)(void *_Nonnull),
                                              void *_Nonnull argument);

/// Runs the fiber until it suspends itself or its body returns.
void martlet_fiber_resume(martlet_fiber *_Nonnull fiber);

/// Returns to the caller of `martlet_fiber_resume`. Only the fiber itself may call this.
void martlet_fiber_suspend(martlet_fiber *_Nonnull fiber);

/// Its body must have returned.
void martlet_fiber_destroy(martlet_fiber *_Nonnull fiber);
