#include <stdint.h>

// The linker's --wrap puts these in the place of the runtime's functions, which only detect overlapping accesses.

void __wrap_swift_beginAccess(void *address, void *scratch, uintptr_t flags, void *caller) {}

void __wrap_swift_endAccess(void *scratch) {}
