#if !__has_include(<zlib.h>)
#error "zlib.h is missing. Run Martlet's Tests/install, or install zlib1g-dev (apt) or zlib-devel (dnf)"
#endif

#include <zlib.h>

#if ZLIB_VERNUM < 0x12b0
#error "Martlet needs zlib 1.2.11 or later"
#endif
