#if !__has_include(<yaml.h>)
#error "yaml.h is missing. Run Martlet's Tests/install, or install libyaml-dev (apt) or libyaml-devel (dnf)"
#endif

#include <yaml.h>
