/// Lets a program run when it cannot open /proc, as in a bare chroot or without a free descriptor. Linking it is enough.
/// Only for programs, never for a library, since it takes the place of the C library's open(2).
