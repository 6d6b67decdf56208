// DNS queries with libresolv, whose interface consists of macros and structs that Swift cannot use portably.
#pragma once

typedef enum {
  martlet_dns_service,
  martlet_dns_pointer,
} martlet_dns_type;

typedef enum {
  martlet_dns_answered,
  martlet_dns_not_found,
  // No server has responded, other than with a temporary failure or a refusal.
  martlet_dns_no_answer,
  // The name cannot be encoded, or a server has rejected the query.
  martlet_dns_invalid_query,
  martlet_dns_invalid_server,
  martlet_dns_malformed,
} martlet_dns_status;

// The numbers of a PTR record are 0. `target` has no trailing dot, and is valid during the call.
typedef void (*martlet_dns_handler)(void *context, unsigned short priority, unsigned short weight,
                                    unsigned short port, const char *target);

// Calls `handler` for each record of that type. Blocks the thread; thread-safe.
// With an empty `host`, it uses the servers and search domains of resolv.conf. Otherwise it asks only the server at
// that IP address and `port`, for exactly this name.
martlet_dns_status martlet_dns_query(const char *name, martlet_dns_type type, const char *host,
                                     const char *port, martlet_dns_handler handler,
                                     void *context);
