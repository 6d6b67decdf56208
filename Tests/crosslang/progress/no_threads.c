// A library for LD_PRELOAD. While the file NO_THREADS_FILE exists, no thread can be created, and each attempt adds a byte to it.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*body)(void *), void *argument) {
  int file = open(getenv("NO_THREADS_FILE"), O_WRONLY | O_APPEND | O_CLOEXEC);
  if (file < 0) return ((typeof(&pthread_create))dlsym(RTLD_NEXT, "pthread_create"))(thread, attributes, body, argument);
  write(file, ".", 1);
  close(file);
  return EAGAIN;
}
