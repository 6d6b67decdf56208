// The tables that only a server needs.

#ifndef MARTLET_INTERNAL_H
#define MARTLET_INTERNAL_H

#include "CProto.h"

// Every message that martlet_messages lacks, ordered by full name.
extern const martlet_message martlet_internal_messages[];
extern const unsigned martlet_internal_message_count;

static inline const martlet_message *martlet_internal_message_at(unsigned position) {
  return &martlet_internal_messages[position];
}

// A .proto file as server reflection hands it out: a serialized
// google.protobuf.FileDescriptorProto.
typedef struct martlet_file {
  const char *name;
  const uint8_t *bytes;
  size_t count;
  const uint16_t *dependencies;  // positions in martlet_files
  uint16_t dependency_count;
} martlet_file;

// A full name and the file that defines it, ordered by name as strcmp does.
typedef struct martlet_symbol {
  const char *name;
  uint16_t file;
} martlet_symbol;

extern const martlet_file martlet_files[];
extern const unsigned martlet_file_count;
extern const martlet_symbol martlet_symbols[];
extern const unsigned martlet_symbol_count;

static inline const martlet_file *martlet_file_at(unsigned position) {
  return &martlet_files[position];
}

// The file that defines the message, enum, enum value, field, service or method of that full
// name; NULL if none does.
const martlet_file *martlet_file_of_symbol(const char *name);

#endif
