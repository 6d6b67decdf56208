#if !__has_include(<expat.h>)
#error "expat.h is missing. Run Martlet's Tests/install, or: sudo apt-get install libexpat1-dev"
#endif

#include <expat.h>
