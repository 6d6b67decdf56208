#if !__has_include(<crypt.h>)
#error "crypt.h is missing. Run Martlet's Tests/install, or install libcrypt-dev (apt) or libxcrypt-devel (dnf)"
#endif

#include <crypt.h>

#if XCRYPT_VERSION_NUM < 0x40004
#error "Martlet needs libxcrypt 4.4 or later"
#endif
