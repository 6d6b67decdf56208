// HTTP requests with AWS Signature Version 4, made by libcurl. The library is loaded at run time, because it depends
// on some thirty others that a member without S3 does not need.
#ifndef MARTLET_CCURL_H
#define MARTLET_CCURL_H

#include <stdbool.h>
#include <stddef.h>

#pragma clang assume_nonnull begin

/// Loads libcurl at the first call. Returns NULL, or the reason why it cannot be used. Thread-safe.
const char *_Nullable martlet_curl_load(void);

/// Keeps a connection between requests. Only one thread may use it at a time.
typedef struct martlet_curl_session martlet_curl_session;

/// Requires a successful `martlet_curl_load`. Returns NULL without memory.
martlet_curl_session *_Nullable martlet_curl_open(void);
void martlet_curl_close(martlet_curl_session *session);

typedef struct {
  const char *method;
  /// Path and query must be in canonical form: libcurl 7 signs them as they are, and libcurl 8 normalizes them.
  const char *url;
  /// "aws:amz:REGION:s3"
  const char *signature_scope;
  const char *key_id;
  const char *secret;
  /// NULL selects the system's certificate authorities.
  const char *_Nullable ca_file;
  /// NULL for a request without a body.
  const void *_Nullable body;
  size_t body_bytes;
  long connect_timeout_ms;
  /// How long no byte may be sent or received. Time in the callbacks does not count.
  long stall_timeout_ms;
  /// For the whole request, or 0.
  long timeout_ms;

  void *context;
  /// Receives each line of the response's header, including the status line.
  void (*on_header)(void *context, const void *line, size_t bytes);
  /// Receives the response's body. Returning false stops the request.
  bool (*on_body)(void *context, const void *data, size_t bytes);
  /// Polled at least ten times a second.
  bool (*is_cancelled)(void *context);
} martlet_curl_request;

typedef enum __attribute__((enum_extensibility(closed))) {
  /// A whole response has arrived, with any status.
  martlet_curl_complete,
  /// A callback has stopped the request.
  martlet_curl_stopped,
  /// The server's certificate was rejected.
  martlet_curl_untrusted,
  /// The URL or the file of certificate authorities is invalid.
  martlet_curl_misconfigured,
  /// Any other failure. Another attempt may succeed.
  martlet_curl_failed,
} martlet_curl_outcome;

/// Adds a line "Name: value" to the next request. The value must not be empty, since libcurl 7 would sign that header
/// and not send it.
void martlet_curl_add_header(martlet_curl_session *session, const char *line);

/// Sends a request and waits for the response. Follows no redirect and uses no signal.
martlet_curl_outcome martlet_curl_perform(martlet_curl_session *session, const martlet_curl_request *request);

/// Describes the last failure. Valid until the next request.
const char *martlet_curl_error(const martlet_curl_session *session);

#pragma clang assume_nonnull end

#endif
