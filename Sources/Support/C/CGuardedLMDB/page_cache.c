#define _GNU_SOURCE
#include "CGuardedLMDB.h"

#include <errno.h>
#include <sys/resource.h>
#include <sys/uio.h>

int martlet_read_cached(int descriptor, void *buffer, size_t length, int64_t offset) {
    const struct iovec part = {.iov_base = buffer, .iov_len = length};
    const ssize_t count = preadv2(descriptor, &part, 1, offset, RWF_NOWAIT);
    if (count < 0) return errno;
    if (count == 0) return ENODATA;
    return (size_t)count == length ? 0 : EAGAIN;
}

long martlet_major_faults(void) {
    struct rusage usage;
    return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_majflt : 0;
}
