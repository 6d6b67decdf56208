#include "CSupport.h"

#ifdef __linux__
#include <malloc.h>
#endif
#include <stdlib.h>
#include <string.h>

void martlet_limit_heaps(int most) {
#ifdef M_ARENA_MAX
    // Not to be had is no harm: then there is less address space for other things.
    (void)mallopt(M_ARENA_MAX, most);
#else
    (void)most;
#endif
}

void martlet_set_heap_thresholds(int mapped_bytes_min, int kept_bytes_max) {
#ifdef __GLIBC__
    if (getenv("MALLOC_MMAP_THRESHOLD_") || getenv("MALLOC_TRIM_THRESHOLD_")) return;
    const char *tunables = getenv("GLIBC_TUNABLES");
    if (tunables && (strstr(tunables, "mmap_threshold") || strstr(tunables, "trim_threshold"))) return;
    // Setting either ends the automatic adjustment of both.
    if (mallopt(M_MMAP_THRESHOLD, mapped_bytes_min)) (void)mallopt(M_TRIM_THRESHOLD, kept_bytes_max);
#else
    (void)mapped_bytes_min;
    (void)kept_bytes_max;
#endif
}

void martlet_trim_heaps(void) {
#ifdef __GLIBC__
    (void)malloc_trim(0);
#endif
}
