/// The page of `martletctl console`, as it is in the files of Sources/Client/Console/Page.
#ifndef MARTLET_CONSOLE_PAGE_H
#define MARTLET_CONSOLE_PAGE_H

#include <stddef.h>

/// A file of the page.
struct martlet_page_file {
  /// The path at which it is served, and its media type.
  const char *path;
  const char *type;
  const unsigned char *bytes;
  size_t length;
};

/// The files one by one, from 0 on; NULL behind the last. They stay for the life of the process.
const struct martlet_page_file *martlet_page_file(size_t index);

#endif
