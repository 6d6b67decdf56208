// A library for LD_PRELOAD that limits the threads of a process to the number in the file THREADS_MAX_FILE, while that exists.
// Each refusal appends a byte to the file.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

static int is_refused(void) {
  FILE *file = fopen(getenv("THREADS_MAX_FILE"), "r+e");
  if (!file) return 0;
  unsigned limit = 0;
  struct stat tasks = {0};
  stat("/proc/self/task", &tasks);
  // The directory has a link for each thread, and two of its own.
  int refuses = fscanf(file, "%u", &limit) == 1 && tasks.st_nlink - 2 >= limit;
  if (refuses && fseek(file, 0, SEEK_END) == 0) fputc('.', file);
  fclose(file);
  return refuses;
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*body)(void *), void *argument) {
  if (is_refused()) return EAGAIN;
  return ((typeof(&pthread_create))dlsym(RTLD_NEXT, "pthread_create"))(thread, attributes, body, argument);
}
