#include "CSupport.h"

static int count;
static char **arguments;

// glibc hands every constructor what main gets.
__attribute__((constructor)) static void keep_arguments(int argc, char **argv, char **environment) {
  (void)environment;
  count = argc;
  arguments = argv;
}

int martlet_argument_count(void) { return count; }

const char *martlet_argument(int index) {
  return index >= 0 && index < count ? arguments[index] : 0;
}
