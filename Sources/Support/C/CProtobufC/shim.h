#if !__has_include(<protobuf-c/protobuf-c.h>)
#error "protobuf-c/protobuf-c.h is missing. Run Martlet's Tests/install, or install libprotobuf-c-dev (apt) or protobuf-c-devel (dnf)"
#endif

#include <protobuf-c/protobuf-c.h>

#if PROTOBUF_C_VERSION_NUMBER < 1003003
#error "Martlet needs protobuf-c 1.3.3 or later"
#endif
