#include "CSubreaper.h"

#include <fcntl.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <unistd.h>

void martlet_become_subreaper(void) { prctl(PR_SET_CHILD_SUBREAPER, 1L, 0L, 0L, 0L); }

const char *martlet_program_path(void) { return (const char *)getauxval(AT_EXECFN); }

void martlet_rename_process(const char *name) {
  // prctl would rename only the calling thread.
  int file = open("/proc/self/comm", O_WRONLY | O_CLOEXEC);
  if (file < 0) return;
  (void)!write(file, name, strlen(name));
  close(file);
}
