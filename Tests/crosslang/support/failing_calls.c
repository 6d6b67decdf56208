// Imitates two file systems, for LD_PRELOAD. With NO_LINKS set, it is a share that has no links. While the file that SHUT_DOWN names exists,
// it is an XFS that has shut down after an error of its device: no directory can be opened.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int failure(int code) {
  errno = code;
  return -1;
}

int link(const char *target, const char *name) {
  return getenv("NO_LINKS") ? failure(EPERM) : linkat(AT_FDCWD, target, AT_FDCWD, name, 0);
}

int symlink(const char *target, const char *name) {
  return getenv("NO_LINKS") ? failure(EPERM) : symlinkat(target, AT_FDCWD, name);
}

int openat(int directory, const char *path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  int mode = va_arg(arguments, int);
  va_end(arguments);
  const char *mark = getenv("SHUT_DOWN");
  if (mark && (flags & O_DIRECTORY) && access(mark, F_OK) == 0) return failure(EIO);
  return (int)syscall(SYS_openat, directory, path, flags, mode);
}
