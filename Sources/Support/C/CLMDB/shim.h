#if !__has_include(<lmdb.h>)
#error "lmdb.h is missing. Run Martlet's Tests/install, or install liblmdb-dev (apt) or lmdb-devel (dnf)"
#endif

#include <lmdb.h>
