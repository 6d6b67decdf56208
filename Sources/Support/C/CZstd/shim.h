#if !__has_include(<zstd.h>)
#error "zstd.h is missing. Run Martlet's Tests/install, or: sudo apt-get install libzstd-dev"
#endif

#include <zdict.h>
#include <zstd.h>
