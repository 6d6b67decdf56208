// A library for LD_PRELOAD that lets a test hang the calls that change files (see hung_disk.py).
//
// Before each such call on a file below HUNG_DISK_DIRECTORY, it connects to the Unix socket HUNG_DISK_SOCKET, sends the
// names of the call, the thread and the file, and waits until the test closes the connection.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

static void ask(const char *call, const char *path) {
  const char *directory = getenv("HUNG_DISK_DIRECTORY"), *control = getenv("HUNG_DISK_SOCKET");
  if (!directory || !control || strncmp(path, directory, strlen(directory)) != 0) return;
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  strncpy(address.sun_path, control, sizeof address.sun_path - 1);
  int link = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (connect(link, (struct sockaddr *)&address, sizeof address) == 0) {
    char thread[16] = "", line[PATH_MAX + 64];
    prctl(PR_GET_NAME, thread);
    int length = snprintf(line, sizeof line, "%s\t%s\t%s", call, thread, path + strlen(directory));
    send(link, line, length, MSG_NOSIGNAL);
    while (recv(link, line, 1, 0) < 0 && errno == EINTR) {}
  }
  close(link);
}

static void ask_about(const char *call, int descriptor) {
  char name[32], path[PATH_MAX];
  snprintf(name, sizeof name, "/proc/self/fd/%d", descriptor);
  ssize_t length = readlink(name, path, sizeof path - 1);
  if (length < 0) return;
  path[length] = 0;
  ask(call, path);
}

#define HOOK(type, name, parameters, arguments, question, subject) \
  type name parameters {                                           \
    question(#name, subject);                                      \
    return ((type(*) parameters)dlsym(RTLD_NEXT, #name))arguments; \
  }

HOOK(int, fsync, (int file), (file), ask_about, file)
HOOK(int, fdatasync, (int file), (file), ask_about, file)
HOOK(int, sync_file_range, (int file, off64_t at, off64_t count, unsigned flags),
     (file, at, count, flags), ask_about, file)
HOOK(ssize_t, write, (int file, const void *data, size_t count), (file, data, count), ask_about, file)
HOOK(ssize_t, writev, (int file, const struct iovec *parts, int count), (file, parts, count),
     ask_about, file)
HOOK(ssize_t, pwrite, (int file, const void *data, size_t count, off_t at), (file, data, count, at),
     ask_about, file)
HOOK(int, ftruncate, (int file, off_t size), (file, size), ask_about, file)
HOOK(int, fallocate, (int file, int mode, off_t at, off_t count), (file, mode, at, count),
     ask_about, file)
HOOK(int, posix_fallocate, (int file, off_t at, off_t count), (file, at, count), ask_about, file)
HOOK(int, rename, (const char *from, const char *to), (from, to), ask, to)
HOOK(int, unlink, (const char *path), (path), ask, path)
