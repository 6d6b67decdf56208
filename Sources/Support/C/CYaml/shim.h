#if !__has_include(<yaml.h>)
#error "yaml.h is missing. Run Martlet's Tests/install, or: sudo apt-get install libyaml-dev"
#endif

#include <yaml.h>
