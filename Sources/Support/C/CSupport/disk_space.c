// Taking and returning the disk space of parts of a file, and reading the disk directly, on Linux.
#define _GNU_SOURCE
#include "CSupport.h"

#include <errno.h>
#include <fcntl.h>

int martlet_open_direct(const char *path) {
#ifdef O_DIRECT
  return open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
#else
  (void)path;
  return -1;
#endif
}

#ifdef FALLOC_FL_PUNCH_HOLE
static int allocate(int descriptor, int mode, int64_t offset, int64_t length) {
  int result;
  do {
    result = fallocate(descriptor, mode | FALLOC_FL_KEEP_SIZE, offset, length);
  } while (result != 0 && errno == EINTR);
  return result == 0 ? 0 : errno;
}

int martlet_punch_hole(int descriptor, int64_t offset, int64_t length) {
  return allocate(descriptor, FALLOC_FL_PUNCH_HOLE, offset, length);
}

int martlet_reserve_space(int descriptor, int64_t offset, int64_t length) {
  return allocate(descriptor, 0, offset, length);
}
#else
int martlet_punch_hole(int descriptor, int64_t offset, int64_t length) { return EOPNOTSUPP; }

int martlet_reserve_space(int descriptor, int64_t offset, int64_t length) { return EOPNOTSUPP; }
#endif
