/// C helpers that Swift cannot express as well: instructions chosen at run time.
#ifndef MARTLET_CSUPPORT_H
#define MARTLET_CSUPPORT_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/// The commit of this build; empty if it is unknown.
const char *martlet_commit(void);

/// The CRC32C (Castagnoli polynomial, reflected) of `length` bytes at `data`, continued from
/// `seed`: the checksum of what came before, or 0 at the start. So
/// `crc(crc(0, a), b) == crc(0, a + b)`, which is also the convention of Go's `crc32.Update`.
///
/// Uses the processor's CRC instructions where it has them, tables elsewhere. `data` may be NULL
/// when `length` is 0. Any thread may call it.
uint32_t martlet_crc32c(uint32_t seed, const void *data, size_t length);

/// Computes `martlet_crc32c` by tables alone, whatever the processor has: for tests and measurements.
uint32_t martlet_crc32c_portable(uint32_t seed, const void *data, size_t length);

/// The offset of the first 4-byte word in host order equal to `word` at a multiple of 8 from
/// `data`, or `length` if there is none.
size_t martlet_find_word(const void *data, size_t length, uint32_t word);

/// Has the system begin to write what is dirty of `length` bytes of a file from `offset` on, and
/// waits for nothing. Returns 0, or the errno of a write that failed, now or since the last report:
/// the system tells a descriptor of it once, so a later fdatasync(2) may succeed though data is lost.
/// Where the system has no such call for the file, nothing is done and 0 is returned.
int martlet_begin_writing(int descriptor, int64_t offset, int64_t length);

/// Writes a range of a file as `martlet_begin_writing` does, and waits for the disk. It makes nothing durable by
/// itself: only fdatasync(2) does, which finds less to do then.
int martlet_await_writing(int descriptor, int64_t offset, int64_t length);

/// Opens a file for reads that bypass the page cache, and need aligned buffers. Returns the descriptor, or -1.
int martlet_open_direct(const char *path);

/// Gives the disk space of `length` bytes of a file from `offset` on back to the file system. They read as zeros from
/// then on, and the file keeps its length. Returns 0 or an errno; EOPNOTSUPP where files have no holes.
int martlet_punch_hole(int descriptor, int64_t offset, int64_t length);

/// Allocates `length` bytes of disk space from `offset` on, so that later writes there find room. The file keeps its
/// length, also when that lies before `offset`. Returns 0 or an errno; EOPNOTSUPP where that is not possible.
int martlet_reserve_space(int descriptor, int64_t offset, int64_t length);

/// Has malloc keep no more than so many heaps (arenas) for all threads. What there is already stays.
void martlet_limit_heaps(int most);

/// Sets malloc's mmap and trim thresholds, in bytes, unless the environment sets one of them.
void martlet_set_heap_thresholds(int mapped_bytes_min, int kept_bytes_max);

/// Has malloc return the free pages of its heaps to the system.
void martlet_trim_heaps(void);

/// Turns transparent huge pages off for this process, if the kernel allows it.
void martlet_disable_huge_pages(void);

/// Fixes the number of malloc's heaps, unless the environment does, and prepares them for `martlet_shrink_heaps`. Call it
/// once, early, and after `martlet_set_heap_thresholds`.
void martlet_anchor_heaps(int count);

/// Like `martlet_trim_heaps`, and also returns the memory that the trim threshold keeps at the end of each anchored heap.
void martlet_shrink_heaps(void);

/// How many words the process was started with, the program's own name among them. Swift reads them from
/// /proc, which is not there everywhere.
int martlet_argument_count(void);

/// One of these words; NULL when there are not so many. It lives as long as the process.
const char *martlet_argument(int index);

#ifdef __cplusplus
}
#endif

#endif
