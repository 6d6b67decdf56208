#if !__has_include(<crypt.h>)
#error "crypt.h is missing. Run Martlet's Tests/install, or: sudo apt-get install libcrypt-dev"
#endif

#include <crypt.h>
