#pragma once

/// Makes this process the parent of every descendant whose own parent ends. Swift cannot call prctl, which is variadic.
void martlet_become_subreaper(void);

/// The path by which this program was started. Unlike /proc/self/exe, it needs no /proc.
const char *martlet_program_path(void);

/// Sets the name that `ps` and `killall` use. Does nothing without /proc.
void martlet_rename_process(const char *name);
