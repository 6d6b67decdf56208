#if !__has_include(<nghttp2/nghttp2.h>)
#error "nghttp2/nghttp2.h is missing. Run Martlet's Tests/install, or: sudo apt-get install libnghttp2-dev"
#endif

#include <nghttp2/nghttp2.h>
