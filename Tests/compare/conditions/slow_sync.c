// Runs a program whose fsync and fdatasync calls are delayed:
//
//     slow_sync MICROSECONDS[-MICROSECONDS] PROGRAM [ARGUMENT...]
//     slow_sync @FILE PROGRAM [ARGUMENT...]
//
// With a range, each delay is drawn from it. FILE has the present fault, as `MICROSECONDS ERRNO`. Unless ERRNO is 0, the syncs
// and writes of all files below a directory named `data` fail with it. With `0 0`, suspended calls resume at once.
// Go makes system calls without libc, so LD_PRELOAD cannot delay them. A seccomp filter instead suspends each call until
// a child process resumes it. Concurrent calls are delayed concurrently. The program keeps this process's ID.
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { SUSPENDED_CALLS_MAX = 1024, NANOSECONDS_PER_SECOND = 1000000000, REREAD_NANOSECONDS = 50000000 };

// Times are in nanoseconds. `file` is NULL for a constant fault.
struct fault { const char *file; int64_t delay, spread; int error; };

static long checked(long result, const char *call) {
  if (result >= 0) return result;
  perror(call);
  exit(1);
}

static int64_t now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (int64_t)time.tv_sec * NANOSECONDS_PER_SECOND + time.tv_nsec;
}

// Returns the descriptor that reports the suspended calls.
static int install_filter(bool includes_writes) {
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 8, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 7, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_write, 5, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_writev, 4, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwrite64, 3, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwritev, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fallocate, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, includes_writes ? SECCOMP_RET_USER_NOTIF : SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog program = {sizeof rules / sizeof *rules, rules};
  checked(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), "prctl");
  // Without WAIT_KILLABLE_RECV, a signal would restart the delay. Without SPEC_ALLOW, some kernels would slow the
  // program with mitigations that it does not have otherwise.
  unsigned flags =
      SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
  return checked(syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program), "seccomp");
}

static void reread(struct fault *fault) {
  FILE *file = fault->file ? fopen(fault->file, "r") : NULL;
  if (!file) return;
  long long microseconds;
  if (fscanf(file, "%lld %d", &microseconds, &fault->error) == 2) fault->delay = microseconds * 1000;
  fclose(file);
}

static bool is_about_data(const struct seccomp_notif *call) {
  char name[64], path[PATH_MAX] = "";
  snprintf(name, sizeof name, "/proc/%u/fd/%d", call->pid, (int)call->data.args[0]);
  return readlink(name, path, sizeof path - 1) > 0 && strstr(path, "/data/");
}

// With an error, the call is not executed.
static void resume(int listener, uint64_t id, int error) {
  struct seccomp_notif_resp response = {.id = id, .error = -error, .flags = error ? 0 : SECCOMP_USER_NOTIF_FLAG_CONTINUE};
  // This fails only if the caller was killed.
  ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

// Resumes each call after the delay, until the process `program` (a pidfd) has exited.
static void supervise(int listener, int program, struct fault fault) {
  // Ordered by `due`.
  struct { uint64_t id; int64_t due; } queue[SUSPENDED_CALLS_MAX];
  size_t head = 0, tail = 0;
  srand48(getpid());
  for (;;) {
    int64_t wait = 0;
    bool is_over = fault.delay == 0 && fault.spread == 0;
    while (head < tail && (is_over || (wait = queue[head % SUSPENDED_CALLS_MAX].due - now()) <= 0)) {
      resume(listener, queue[head++ % SUSPENDED_CALLS_MAX].id, 0);
    }
    if (fault.file && wait > REREAD_NANOSECONDS) wait = REREAD_NANOSECONDS;
    struct timespec timeout = {wait / NANOSECONDS_PER_SECOND, wait % NANOSECONDS_PER_SECOND};
    struct pollfd events[] = {{program, POLLIN, 0}, {listener, tail - head < SUSPENDED_CALLS_MAX ? POLLIN : 0, 0}};
    if (ppoll(events, 2, head < tail ? &timeout : NULL, NULL) < 0 && errno != EINTR) checked(-1, "ppoll");
    if (events[0].revents) return;
    reread(&fault);
    struct seccomp_notif call = {0};
    if (!(events[1].revents & POLLIN) || ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) continue;
    if (fault.error && is_about_data(&call)) {
      resume(listener, call.id, fault.error);
    } else if (call.data.nr != SYS_fsync && call.data.nr != SYS_fdatasync) {
      resume(listener, call.id, 0);
    } else {
      int64_t due = now() + fault.delay + (int64_t)(drand48() * fault.spread);
      size_t place = tail++;
      for (; place > head && queue[(place - 1) % SUSPENDED_CALLS_MAX].due > due; place--) {
        queue[place % SUSPENDED_CALLS_MAX] = queue[(place - 1) % SUSPENDED_CALLS_MAX];
      }
      queue[place % SUSPENDED_CALLS_MAX].id = call.id;
      queue[place % SUSPENDED_CALLS_MAX].due = due;
    }
  }
}

int main(int count, char **arguments) {
  if (count < 3) {
    fputs("usage: slow_sync MICROSECONDS[-MICROSECONDS]|@FILE PROGRAM [ARGUMENT...]\n", stderr);
    return 2;
  }
  // Both descriptors are closed on exec.
  int program = checked(syscall(SYS_pidfd_open, getpid(), 0), "pidfd_open");
  const char *file = arguments[1][0] == '@' ? arguments[1] + 1 : NULL;
  int listener = install_filter(file != NULL);
  if (checked(fork(), "fork") == 0) {
    char *rest;
    int64_t least = strtoll(arguments[1], &rest, 10), most = *rest == '-' ? atoll(rest + 1) : least;
    supervise(listener, program, (struct fault){file, least * 1000, (most - least) * 1000, 0});
    return 0;
  }
  checked(execvp(arguments[2], arguments + 2), arguments[2]);
}
