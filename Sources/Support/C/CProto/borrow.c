// Decoding without copies of long `bytes` fields.
//
// protobuf-c copies every field, so it is given a shortened message: the content of each `bytes`
// field of at least STUB_BYTES is replaced by a stub of exactly that length, which holds the
// content's address and length. In the decoded message, every `bytes` field of that length is
// therefore a stub, and is pointed at the original content.

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "martlet_proto.h"
#include "wire.h"

enum { STUB_BYTES = 256 };

// Borrowing needs less of the arena than copying. It must not accept a message that copying rejects
// as too large, or members of different versions would apply an entry differently. So a message and
// its shortened form may be at most these fractions of the arena's limit, far from where copying
// fails: a byte of the wire format takes less than 512 bytes of the arena.
enum { MESSAGE_DIVISOR = 8, SHORTENED_DIVISOR = 2048 };

typedef struct output {
  uint8_t *at;
  uint8_t *end;
} output;

static bool append(output *out, const uint8_t *bytes, size_t count) {
  if (count > (size_t)(out->end - out->at)) return false;
  memcpy(out->at, bytes, count);
  out->at += count;
  return true;
}

static bool append_stub(output *out, const uint8_t *content, size_t count) {
  if (!append(out, content, STUB_BYTES)) return false;
  const ProtobufCBinaryData original = {.len = count, .data = (uint8_t *)content};
  memcpy(out->at - STUB_BYTES, &original, sizeof original);
  return true;
}

// Writes a varint that fills the space up to `end`, which held a value that was not smaller.
static void overwrite_varint(uint8_t *at, const uint8_t *end, size_t value) {
  for (; at < end - 1; value >>= 7) *at++ = (uint8_t)value | 0x80;
  *at = (uint8_t)value;
}

// Appends the shortened form of bytes that have passed the check. Returns false if it does not fit.
static bool shorten(
  const martlet_message *message, const uint8_t *at, const uint8_t *end, output *out) {
  while (at < end) {
    uint32_t tag = 0;
    const uint8_t *start = at;
    const uint8_t *length = read_varint32(at, end, &tag);
    const uint8_t *content = length;
    at = skip_value(length, end, tag & 7, &content);
    const size_t count = (size_t)(at - content);
    const martlet_field *field = count < STUB_BYTES ? NULL : find_field(message, tag >> 3);
    if (field == NULL || (field->kind != MARTLET_BYTES && field->kind != MARTLET_MESSAGE)) {
      if (!append(out, start, (size_t)(at - start))) return false;
      continue;
    }
    if (!append(out, start, (size_t)(content - start))) return false;
    uint8_t *shortened = out->at;
    const bool fits = field->kind == MARTLET_BYTES
      ? append_stub(out, content, count)
      : shorten(field->message, content, at, out);
    if (!fits) return false;
    overwrite_varint(shortened - (content - length), shortened, (size_t)(out->at - shortened));
  }
  return true;
}

// Points the stubs of a decoded message at their original content.
static void replace_stubs(const martlet_message *message, ProtobufCMessage *decoded) {
  uint8_t *base = (uint8_t *)decoded;
  for (unsigned position = 0; position < message->field_count; position++) {
    const martlet_field *field = &message->fields[position];
    if (field->kind != MARTLET_BYTES && field->kind != MARTLET_MESSAGE) continue;
    const ProtobufCFieldDescriptor *layout = &message->descriptor->fields[position];
    const void *quantifier = base + layout->quantifier_offset;
    if ((layout->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) && *(const uint32_t *)quantifier != layout->id) {
      continue;
    }
    const size_t count = field->repeated ? *(const size_t *)quantifier : 1;
    void *values = field->repeated ? *(void **)(base + layout->offset) : base + layout->offset;
    for (size_t index = 0; index < count; index++) {
      if (field->kind == MARTLET_BYTES) {
        ProtobufCBinaryData *value = (ProtobufCBinaryData *)values + index;
        if (value->len == STUB_BYTES) memcpy(value, value->data, sizeof *value);
      } else {
        ProtobufCMessage *inner = ((ProtobufCMessage **)values)[index];
        if (inner != NULL) replace_stubs(field->message, inner);
      }
    }
  }
}

ProtobufCMessage *martlet_decode_borrowing(
  const martlet_message *message, const uint8_t *bytes, size_t count, martlet_arena *arena,
  martlet_status *status) {
  int needs_merge;
  if (count < MARTLET_BORROW_BYTES_MIN || count > INT32_MAX
    || count > arena->bytes_max / MESSAGE_DIVISOR
    || martlet_check(message, bytes, count, &needs_merge) != MARTLET_OK || needs_merge) {
    return martlet_decode(message, bytes, count, arena, status);
  }
  size_t capacity = arena->bytes_max / SHORTENED_DIVISOR;
  if (capacity > count) capacity = count;
  uint8_t *shortened = malloc(capacity);
  if (shortened == NULL) return martlet_decode(message, bytes, count, arena, status);
  output out = {shortened, shortened + capacity};
  ProtobufCMessage *result;
  if (shorten(message, bytes, bytes + count, &out)) {
    result = martlet_decode(message, shortened, (size_t)(out.at - shortened), arena, status);
    if (result != NULL) replace_stubs(message, result);
  } else {
    result = martlet_decode(message, bytes, count, arena, status);
  }
  free(shortened);
  return result;
}
