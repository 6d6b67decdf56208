// A library for LD_PRELOAD that shows a process 64 processors.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define NEXT(function) ((typeof(&function))dlsym(RTLD_NEXT, #function))

enum { processor_count = 64 };

static int fill(size_t size, cpu_set_t *set) {
  CPU_ZERO_S(size, set);
  for (int number = 0; number < processor_count; number++) CPU_SET_S(number, size, set);
  return 0;
}

int sched_getaffinity(pid_t process, size_t size, cpu_set_t *set) { return fill(size, set); }
int pthread_getaffinity_np(pthread_t thread, size_t size, cpu_set_t *set) { return fill(size, set); }
int get_nprocs(void) { return processor_count; }

long sysconf(int name) {
  return name == _SC_NPROCESSORS_ONLN || name == _SC_NPROCESSORS_CONF ? processor_count : NEXT(sysconf)(name);
}

// Copies the status with another affinity.
FILE *fopen(const char *path, const char *mode) {
  FILE *file = NEXT(fopen)(path, mode);
  if (!file || strcmp(path, "/proc/self/status") != 0) return file;
  FILE *copy = fmemopen(NULL, 1 << 16, "w+");
  char line[4096];
  while (fgets(line, sizeof line, file)) {
    fputs(strncmp(line, "Cpus_allowed:", 13) == 0 ? "Cpus_allowed:\tffffffff,ffffffff\n" : line, copy);
  }
  fclose(file);
  rewind(copy);
  return copy;
}
