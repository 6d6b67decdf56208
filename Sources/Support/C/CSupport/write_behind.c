#define _GNU_SOURCE

#include "CSupport.h"

#include <errno.h>
#include <fcntl.h>

#ifdef __linux__
/// 0 or what went wrong with the file, of a call that returned `result`.
static int failure(int descriptor, int result) {
    if (result == 0) return 0;
    int code = errno;
    // Without flags the call does nothing, so it fails only where there is no such call for the file:
    // on a strange file system, or in a sandbox that forbids it.
    return sync_file_range(descriptor, 0, 0, 0) == 0 ? code : 0;
}

int martlet_begin_writing(int descriptor, int64_t offset, int64_t length) {
    return failure(descriptor, sync_file_range(descriptor, offset, length, SYNC_FILE_RANGE_WRITE));
}

int martlet_await_writing(int descriptor, int64_t offset, int64_t length) {
    return failure(
        descriptor,
        sync_file_range(
            descriptor, offset, length,
            SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER));
}
#endif
