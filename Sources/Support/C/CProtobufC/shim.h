#if !__has_include(<protobuf-c/protobuf-c.h>)
#error "protobuf-c/protobuf-c.h is missing. Run Martlet's Tests/install, or: sudo apt-get install libprotobuf-c-dev"
#endif

#include <protobuf-c/protobuf-c.h>
