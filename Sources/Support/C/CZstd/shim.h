#if !__has_include(<zstd.h>)
#error "zstd.h is missing. Run Martlet's Tests/install, or install libzstd-dev (apt) or libzstd-devel (dnf)"
#endif

#include <zdict.h>
#include <zstd.h>

#if ZSTD_VERSION_NUMBER < 10408
#error "Martlet needs Zstandard 1.4.8 or later"
#endif
