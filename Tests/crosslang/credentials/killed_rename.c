// For LD_PRELOAD: kills the process at KILL_POINT. Point 0 is before the first rename, 1 after it, 2 before the second, and so on.
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

static void pass_point(void) {
  static int point;
  if (point++ == atoi(getenv("KILL_POINT"))) raise(SIGKILL);
}

int rename(const char *from, const char *to) {
  pass_point();
  int result = renameat(AT_FDCWD, from, AT_FDCWD, to);
  pass_point();
  return result;
}
