#include "CFibers.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

enum { stack_bytes = 1 << 20, guard_bytes = 64 << 10 };

struct martlet_fiber {
  ucontext_t own;
  ucontext_t caller;
  void (*body)(void *);
  void *argument;
  void *stack;
};

// makecontext passes only arguments of type int.
static _Thread_local martlet_fiber *resumed;

static void begin(void) { resumed->body(resumed->argument); }

martlet_fiber *martlet_fiber_create(void (*body)(void *), void *argument) {
  martlet_fiber *fiber = calloc(1, sizeof *fiber);
  if (fiber == NULL) return NULL;
  fiber->stack = mmap(NULL, stack_bytes, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
  if (fiber->stack == MAP_FAILED) {
    free(fiber);
    return NULL;
  }
  mprotect(fiber->stack, guard_bytes, PROT_NONE);
  fiber->body = body;
  fiber->argument = argument;
  getcontext(&fiber->own);
  fiber->own.uc_stack.ss_sp = fiber->stack;
  fiber->own.uc_stack.ss_size = stack_bytes;
  fiber->own.uc_link = &fiber->caller;
  makecontext(&fiber->own, begin, 0);
  return fiber;
}

void martlet_fiber_resume(martlet_fiber *fiber) {
  resumed = fiber;
  swapcontext(&fiber->caller, &fiber->own);
}

void martlet_fiber_suspend(martlet_fiber *fiber) { swapcontext(&fiber->own, &fiber->caller); }

void martlet_fiber_destroy(martlet_fiber *fiber) {
  munmap(fiber->stack, stack_bytes);
  free(fiber);
}
