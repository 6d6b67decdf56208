// Lets the rename with the number FAILING_RENAME fail, or kills the process there if the number is negative.

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

int rename(const char *source, const char *target) {
  static int count;
  int wanted = atoi(getenv("FAILING_RENAME"));
  if (++count != abs(wanted)) return renameat(AT_FDCWD, source, AT_FDCWD, target);
  if (wanted < 0) raise(SIGKILL);
  errno = ENOSPC;
  return -1;
}
