#if !__has_include(<expat.h>)
#error "expat.h is missing. Run Martlet's Tests/install, or install libexpat1-dev (apt) or expat-devel (dnf)"
#endif

#include <expat.h>

#if XML_MAJOR_VERSION * 10000 + XML_MINOR_VERSION * 100 + XML_MICRO_VERSION < 20210
#error "Martlet needs Expat 2.2.10 or later"
#endif
