#include "CSupport.h"

#ifdef __linux__
#include <malloc.h>
#include <pthread.h>
#include <semaphore.h>
#include <sys/prctl.h>
#endif
#include <stdlib.h>
#include <string.h>

#ifdef __GLIBC__
// The trim threshold that this file has set; 0 if it has set none.
static int trim_threshold;

static int is_set_by_environment(const char *variable, const char *tunable) {
    const char *tunables = getenv("GLIBC_TUNABLES");
    return getenv(variable) || (tunables && strstr(tunables, tunable));
}
#endif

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
    if (is_set_by_environment("MALLOC_MMAP_THRESHOLD_", "mmap_threshold")) return;
    if (is_set_by_environment("MALLOC_TRIM_THRESHOLD_", "trim_threshold")) return;
    // Setting either ends the automatic adjustment of both.
    if (mallopt(M_MMAP_THRESHOLD, mapped_bytes_min) && mallopt(M_TRIM_THRESHOLD, kept_bytes_max)) {
        trim_threshold = kept_bytes_max;
    }
#else
    (void)mapped_bytes_min;
    (void)kept_bytes_max;
#endif
}

void martlet_disable_huge_pages(void) {
#ifdef __linux__
    (void)prctl(PR_SET_THP_DISABLE, 1UL, 0UL, 0UL, 0UL);
#endif
}

void martlet_trim_heaps(void) {
#ifdef __GLIBC__
    (void)malloc_trim(0);
#endif
}

#ifdef __GLIBC__
// malloc_trim leaves the free end of every heap but the main one. That end shrinks only when 64 KiB are freed in the
// heap, which an idle thread never does. But realloc works in the heap of its argument, whichever thread calls it. Each
// heap therefore has an allocation, its anchor, that is grown and shrunk again.
enum {
    anchors_max = 128,
    // Too large for the cache of a thread.
    anchor_bytes = 2 << 10,
    grown_anchor_bytes = 96 << 10,
    stack_bytes = 256 << 10,
};

static pthread_mutex_t anchors_lock = PTHREAD_MUTEX_INITIALIZER;
static void *anchors[anchors_max];
static int anchor_count;
static sem_t anchored;

static void *allocate_anchor(void *anchor) {
    *(void **)anchor = malloc(anchor_bytes);
    sem_post(&anchored);
    // If the thread ended now, the next one would get the same heap.
    pthread_mutex_lock(&anchors_lock);
    pthread_mutex_unlock(&anchors_lock);
    return NULL;
}

void martlet_anchor_heaps(int count) {
    if (!trim_threshold || anchor_count > 0) return;
    if (count > anchors_max / 2) count = anchors_max / 2;
    if (!is_set_by_environment("MALLOC_ARENA_MAX", "arena_max")) martlet_limit_heaps(count);
    pthread_t threads[anchors_max];
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, stack_bytes);
    sem_init(&anchored, 0, 0);
    pthread_mutex_lock(&anchors_lock);
    // The first threads create the missing heaps. Later ones get all heaps in turn, including those that existed before.
    while (anchor_count < 2 * count &&
           pthread_create(&threads[anchor_count], &attributes, allocate_anchor, &anchors[anchor_count]) == 0) {
        while (sem_wait(&anchored) != 0) {}
        anchor_count++;
    }
    pthread_mutex_unlock(&anchors_lock);
    for (int index = 0; index < anchor_count; index++) pthread_join(threads[index], NULL);
    pthread_attr_destroy(&attributes);
}

static void resize(void **anchor, size_t bytes) {
    void *moved = realloc(*anchor, bytes);
    if (moved) *anchor = moved;
}

void martlet_shrink_heaps(void) {
    // This comes first, because it merges small free chunks into the ends.
    martlet_trim_heaps();
    pthread_mutex_lock(&anchors_lock);
    if (anchor_count > 0 && mallopt(M_TRIM_THRESHOLD, 0)) {
        for (int index = 0; index < anchor_count; index++) {
            resize(&anchors[index], grown_anchor_bytes);
            resize(&anchors[index], anchor_bytes);
        }
        (void)mallopt(M_TRIM_THRESHOLD, trim_threshold);
    }
    pthread_mutex_unlock(&anchors_lock);
}
#else
void martlet_anchor_heaps(int count) { (void)count; }

void martlet_shrink_heaps(void) {}
#endif
