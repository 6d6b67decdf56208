// The generated files find this header first, so that a missing library has an error with a remedy.
#if !__has_include_next(<protobuf-c/protobuf-c.h>)
#error "protobuf-c/protobuf-c.h is missing. Run Martlet's Tests/install, or: sudo apt-get install libprotobuf-c-dev"
#endif

#include_next <protobuf-c/protobuf-c.h>
