// Moves the wall clock of a process by WRONG_CLOCK_SECONDS, or by the target of the symbolic link WRONG_CLOCK_LINK, and leaves
// its other clocks alone. libfaketime cannot be used: it also moves the deadlines of monotonic timers, which then expire at once or never.

#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static long offset(void) {
  const char *link = getenv("WRONG_CLOCK_LINK");
  if (!link) return atol(getenv("WRONG_CLOCK_SECONDS"));
  char target[32] = {0};
  return readlink(link, target, sizeof target - 1) > 0 ? atol(target) : 0;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  int result = (int)syscall(SYS_clock_gettime, clock, now);
  if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
    now->tv_sec += offset();
  }
  return result;
}

int gettimeofday(struct timeval *restrict result, void *restrict zone) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  *result = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
  return 0;
}

time_t time(time_t *result) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (result) *result = now.tv_sec;
  return now.tv_sec;
}
