// A preloaded library that writes the number of bytes that malloc has in use to the file HEAP_USE_FILE, once a second.
#define _GNU_SOURCE
#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static int file;

static void *report(void *unused) {
  for (;; sleep(1)) {
    struct mallinfo2 heaps = mallinfo2();
    char line[32];
    pwrite(file, line, snprintf(line, sizeof line, "%20zu\n", heaps.uordblks + heaps.hblkhd), 0);
  }
  return unused;
}

__attribute__((constructor)) static void start(void) {
  const char *path = getenv("HEAP_USE_FILE");
  if (path == NULL) return;
  file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  unsetenv("HEAP_USE_FILE");
  // The program's own threads must get all signals.
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  pthread_t thread;
  pthread_create(&thread, NULL, report, NULL);
  pthread_sigmask(SIG_SETMASK, &before, NULL);
}
