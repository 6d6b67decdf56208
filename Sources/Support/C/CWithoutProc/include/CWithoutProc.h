/// Lets a program run where /proc is not mounted, as in a bare chroot. It has nothing to call: linking it is enough.
/// Only for programs, never for a library, since it takes the place of the C library's open(2).
