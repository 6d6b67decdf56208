#if !__has_include(<lmdb.h>)
#error "lmdb.h is missing. Run Martlet's Tests/install, or: sudo apt-get install liblmdb-dev"
#endif

#include <lmdb.h>
