#define _GNU_SOURCE
#include <fcntl.h>

#ifdef __GLIBC__
#include <limits.h>
#include <stdarg.h>
#include <string.h>

// Whether the file is /proc/<number>/stat.
static int is_thread_state(const char *path) {
  if (strncmp(path, "/proc/", 6) != 0) return 0;
  return strcmp(path + 6 + strspn(path + 6, "0123456789"), "/stat") == 0;
}

// open(2) of the whole process. While tasks wait, libdispatch reads the states of its threads every second, and ends
// the process when it cannot open one. It gets a descriptor that cannot be read instead, and then goes on without.
int open(const char *path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  mode_t mode = flags & (O_CREAT | O_TMPFILE) ? va_arg(arguments, mode_t) : 0;
  va_end(arguments);
  int descriptor = openat(AT_FDCWD, path, flags, mode);
  if (descriptor >= 0 || !is_thread_state(path)) return descriptor;
  // No file can have this number, and it takes none of the descriptors, which may be exhausted.
  return INT_MAX;
}
#endif
