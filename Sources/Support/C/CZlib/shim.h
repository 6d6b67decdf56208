#if !__has_include(<zlib.h>)
#error "zlib.h is missing. Run Martlet's Tests/install, or: sudo apt-get install zlib1g-dev"
#endif

#include <zlib.h>
