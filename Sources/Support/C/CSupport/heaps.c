#include "CSupport.h"

#include <malloc.h>

void martlet_limit_heaps(int most) {
#ifdef M_ARENA_MAX
    // Not to be had is no harm: then there is less address space for other things.
    (void)mallopt(M_ARENA_MAX, most);
#else
    (void)most;
#endif
}
