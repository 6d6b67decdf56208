// Holds a pod's namespaces until it is terminated.
#include <signal.h>

int main(void) {
  sigset_t signals;
  int received;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigprocmask(SIG_BLOCK, &signals, 0);
  return sigwait(&signals, &received);
}
