#include "CResolver.h"

#include <netdb.h>
#include <netinet/in.h>
#include <resolv.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

// The longest message: TCP announces its length in 16 bits.
#define RESPONSE_BYTES_MAX 65535
// Priority, weight and port precede the target of an SRV record (RFC 2782).
#define SERVICE_NUMBERS_BYTES 6

#ifdef __APPLE__
static bool set_server(res_state state, const struct addrinfo *server) {
  union res_sockaddr_union address = {0};
  memcpy(&address, server->ai_addr, server->ai_addrlen);
  res_setservers(state, &address, 1);
  return true;
}
#else
// glibc has no res_setservers. It keeps IPv6 addresses in allocations, which res_nclose frees.
static bool set_server(res_state state, const struct addrinfo *server) {
  for (int index = 0; index < state->nscount; index++) {
    free(state->_u._ext.nsaddrs[index]);
    state->_u._ext.nsaddrs[index] = NULL;
  }
  state->nscount = 1;
  if (server->ai_family == AF_INET) {
    memcpy(&state->nsaddr_list[0], server->ai_addr, sizeof(struct sockaddr_in));
    return true;
  }
  state->nsaddr_list[0].sin_family = AF_UNSPEC;
  state->_u._ext.nsaddrs[0] = malloc(sizeof(struct sockaddr_in6));
  return state->_u._ext.nsaddrs[0] && memcpy(state->_u._ext.nsaddrs[0], server->ai_addr, sizeof(struct sockaddr_in6));
}
#define res_ndestroy res_nclose
#endif

static bool use_server(res_state state, const char *host, const char *port) {
  struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV, .ai_socktype = SOCK_DGRAM}, *server;
  if (getaddrinfo(host, port, &hints, &server) != 0) return false;
  bool is_set = set_server(state, server);
  freeaddrinfo(server);
  return is_set;
}

static martlet_dns_status failure(int code) {
  switch (code) {
  case HOST_NOT_FOUND:
  case NO_DATA: return martlet_dns_not_found;
  case NO_RECOVERY: return martlet_dns_invalid_query;
  default: return martlet_dns_no_answer;
  }
}

static martlet_dns_status read_records(const unsigned char *response, int length, ns_type type,
                                       martlet_dns_handler handler, void *context) {
  ns_msg message;
  if (length > RESPONSE_BYTES_MAX || ns_initparse(response, length, &message) < 0) return martlet_dns_malformed;
  martlet_dns_status status = martlet_dns_not_found;
  for (int index = 0; index < ns_msg_count(message, ns_s_an); index++) {
    ns_rr record;
    if (ns_parserr(&message, ns_s_an, index, &record) < 0) return martlet_dns_malformed;
    if (ns_rr_type(record) != type) continue;
    const unsigned char *data = ns_rr_rdata(record);
    int skipped = type == ns_t_srv ? SERVICE_NUMBERS_BYTES : 0;
    char target[NS_MAXDNAME];
    if (ns_rr_rdlen(record) <= skipped ||
        dn_expand(response, response + length, data + skipped, target, sizeof target) < 0) {
      return martlet_dns_malformed;
    }
    if (type == ns_t_srv) {
      handler(context, ns_get16(data), ns_get16(data + 2), ns_get16(data + 4), target);
    } else {
      handler(context, 0, 0, 0, target);
    }
    status = martlet_dns_answered;
  }
  return status;
}

martlet_dns_status martlet_dns_query(const char *name, martlet_dns_type type, const char *host, const char *port,
                                     martlet_dns_handler handler, void *context) {
  struct __res_state state = {0};
  if (res_ninit(&state) != 0) return martlet_dns_no_answer;
  // Without it, every response above 512 bytes needs TCP.
  state.options |= RES_USE_EDNS0;
  martlet_dns_status status = martlet_dns_invalid_server;
  if (!*host || use_server(&state, host, port)) {
    ns_type wanted = type == martlet_dns_service ? ns_t_srv : ns_t_ptr;
    unsigned char response[RESPONSE_BYTES_MAX];
    int length = (*host ? res_nquery : res_nsearch)(&state, name, ns_c_in, wanted, response, sizeof response);
    status = length < 0 ? failure(state.res_h_errno) : read_records(response, length, wanted, handler, context);
  }
  res_ndestroy(&state);
  return status;
}
