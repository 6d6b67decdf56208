// The generated files find this header first, so that the error names the remedy.
#if !__has_include_next(<protobuf-c/protobuf-c.h>)
#error "protobuf-c/protobuf-c.h is missing. Run Martlet's Tests/install, or install libprotobuf-c-dev (apt) or protobuf-c-devel (dnf)"
#endif

#include_next <protobuf-c/protobuf-c.h>
