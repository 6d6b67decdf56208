#include "CCurl.h"

#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <dlfcn.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

// 7.87 is the first version that signs all headers and takes the payload's hash from x-amz-content-sha256.
#define VERSION_MIN 0x075700
#define POLL_MS 100

#define FUNCTIONS(X) \
  X(global_init) X(version_info) X(slist_append) X(slist_free_all) \
  X(easy_init) X(easy_cleanup) X(easy_reset) X(easy_setopt) X(easy_getinfo) X(easy_strerror) \
  X(multi_init) X(multi_cleanup) X(multi_add_handle) X(multi_remove_handle) X(multi_perform) X(multi_poll) \
  X(multi_info_read)

static struct {
#define DECLARE(name) __typeof__(curl_##name) *name;
  FUNCTIONS(DECLARE)
} curl;

static char load_error[512];

// OpenSSL frees its state in an exit handler, which crashes a thread that is still transferring or encrypting an object.
// Such threads are not joined, because a target can block them. Only OpenSSL's first initialization can omit the handler.
#define OPENSSL_INIT_NO_ATEXIT 0x00080000
extern int OPENSSL_init_crypto(uint64_t options, const void *settings) __attribute__((weak));

__attribute__((constructor)) static void keep_openssl_at_exit(void) {
  if (OPENSSL_init_crypto) OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
}

static void load(void) {
#ifdef __APPLE__
  const char *file = "libcurl.4.dylib";
#else
  const char *file = "libcurl.so.4";
#endif
  void *library = dlopen(file, RTLD_NOW | RTLD_LOCAL);
  if (!library) {
    snprintf(load_error, sizeof load_error, "%s", dlerror());
    return;
  }
#define RESOLVE(name) \
  if (!(curl.name = (__typeof__(curl.name))dlsym(library, "curl_" #name))) { \
    snprintf(load_error, sizeof load_error, "%s has no function curl_" #name, file); \
    return; \
  }
  FUNCTIONS(RESOLVE)
  const curl_version_info_data *version = curl.version_info(CURLVERSION_FIRST);
  if (version->version_num < VERSION_MIN) {
    snprintf(load_error, sizeof load_error, "the installed version is %s", version->version);
    return;
  }
  // In a statically linked program, libcurl has a second copy of OpenSSL.
  __typeof__(OPENSSL_init_crypto) *init_crypto = dlsym(library, "OPENSSL_init_crypto");
  if (init_crypto) init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
  CURLcode code = curl.global_init(CURL_GLOBAL_DEFAULT);
  if (code != CURLE_OK) snprintf(load_error, sizeof load_error, "%s", curl.easy_strerror(code));
}

const char *martlet_curl_load(void) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, load);
  return load_error[0] ? load_error : NULL;
}

struct martlet_curl_session {
  // Owns the connection.
  CURLM *multi;
  CURL *easy;
  struct curl_slist *headers;
  bool lacks_header;
  char error[CURL_ERROR_SIZE];
};

martlet_curl_session *martlet_curl_open(void) {
  martlet_curl_session *session = calloc(1, sizeof *session);
  if (!session) return NULL;
  session->multi = curl.multi_init();
  session->easy = curl.easy_init();
  if (session->multi && session->easy) return session;
  martlet_curl_close(session);
  return NULL;
}

void martlet_curl_close(martlet_curl_session *session) {
  if (session->easy) curl.easy_cleanup(session->easy);
  if (session->multi) curl.multi_cleanup(session->multi);
  curl.slist_free_all(session->headers);
  free(session);
}

void martlet_curl_add_header(martlet_curl_session *session, const char *line) {
  struct curl_slist *headers = curl.slist_append(session->headers, line);
  if (headers) session->headers = headers;
  else session->lacks_header = true;
}

const char *martlet_curl_error(const martlet_curl_session *session) { return session->error; }

static size_t receive_header(char *data, size_t size, size_t count, void *context) {
  const martlet_curl_request *request = context;
  request->on_header(request->context, data, size * count);
  return size * count;
}

static size_t receive_body(char *data, size_t size, size_t count, void *context) {
  const martlet_curl_request *request = context;
  if (size * count == 0) return 0;
  return request->on_body(request->context, data, size * count) ? size * count : 0;
}

static CURLcode configure(martlet_curl_session *session, const martlet_curl_request *request) {
  CURLcode code = session->lacks_header ? CURLE_OUT_OF_MEMORY : CURLE_OK;
#define SET(option, value) code = code != CURLE_OK ? code : curl.easy_setopt(session->easy, CURLOPT_##option, value)
  SET(ERRORBUFFER, session->error);
  SET(URL, request->url);
  SET(PROTOCOLS_STR, "http,https");
  SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
  SET(CUSTOMREQUEST, request->method);
  SET(HTTPHEADER, session->headers);
  SET(USERAGENT, "martlet");
  SET(AWS_SIGV4, request->signature_scope);
  SET(USERNAME, request->key_id);
  SET(PASSWORD, request->secret);
  SET(NOSIGNAL, 1L);
  // A cancelled request does not wait for the thread that resolves the host name.
  SET(QUICK_EXIT, 1L);
  SET(TCP_KEEPALIVE, 1L);
  SET(CONNECTTIMEOUT_MS, request->connect_timeout_ms);
  SET(TIMEOUT_MS, request->timeout_ms);
  SET(BUFFERSIZE, 256L << 10);
  SET(SUPPRESS_CONNECT_HEADERS, 1L);
  SET(HEADERFUNCTION, receive_header);
  SET(HEADERDATA, request);
  SET(WRITEFUNCTION, receive_body);
  SET(WRITEDATA, request);
  if (request->body) {
    SET(POSTFIELDSIZE_LARGE, (curl_off_t)request->body_bytes);
    SET(POSTFIELDS, request->body);
  }
  if (request->ca_file) {
    SET(CAINFO, request->ca_file);
    // Some TLS libraries have no directory of authorities, and reject the option.
    (void)curl.easy_setopt(session->easy, CURLOPT_CAPATH, (char *)NULL);
  }
  return code;
}

static long long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

static curl_off_t transferred_bytes(CURL *easy) {
  curl_off_t sent = 0, received = 0;
  curl.easy_getinfo(easy, CURLINFO_SIZE_UPLOAD_T, &sent);
  curl.easy_getinfo(easy, CURLINFO_SIZE_DOWNLOAD_T, &received);
  return sent + received;
}

static CURLcode transfer(martlet_curl_session *session, const martlet_curl_request *request) {
  curl_off_t bytes = 0;
  long long progress_ms = now_ms();
  while (!request->is_cancelled(request->context)) {
    int count;
    if (curl.multi_perform(session->multi, &count) != CURLM_OK) return CURLE_FAILED_INIT;
    const CURLMsg *message = curl.multi_info_read(session->multi, &count);
    if (message && message->msg == CURLMSG_DONE) return message->data.result;
    if (transferred_bytes(session->easy) != bytes) {
      bytes = transferred_bytes(session->easy);
      progress_ms = now_ms();
    } else if (now_ms() - progress_ms > request->stall_timeout_ms) {
      snprintf(session->error, sizeof session->error, "no response for %ld s", request->stall_timeout_ms / 1000);
      return CURLE_OPERATION_TIMEDOUT;
    }
    if (curl.multi_poll(session->multi, NULL, 0, POLL_MS, NULL) != CURLM_OK) return CURLE_FAILED_INIT;
  }
  return CURLE_ABORTED_BY_CALLBACK;
}

martlet_curl_outcome martlet_curl_perform(martlet_curl_session *session, const martlet_curl_request *request) {
  session->error[0] = 0;
  CURLcode code = configure(session, request);
  if (code == CURLE_OK && curl.multi_add_handle(session->multi, session->easy) != CURLM_OK) code = CURLE_FAILED_INIT;
  if (code == CURLE_OK) {
    code = transfer(session, request);
    curl.multi_remove_handle(session->multi, session->easy);
  }
  curl.easy_reset(session->easy);
  curl.slist_free_all(session->headers);
  session->headers = NULL;
  session->lacks_header = false;
  if (!session->error[0]) snprintf(session->error, sizeof session->error, "%s", curl.easy_strerror(code));
  switch (code) {
  case CURLE_OK: return martlet_curl_complete;
  case CURLE_ABORTED_BY_CALLBACK:
  case CURLE_WRITE_ERROR: return martlet_curl_stopped;
  case CURLE_PEER_FAILED_VERIFICATION: return martlet_curl_untrusted;
  case CURLE_URL_MALFORMAT:
  case CURLE_UNKNOWN_OPTION:
  case CURLE_NOT_BUILT_IN:
  case CURLE_SSL_CACERT_BADFILE: return martlet_curl_misconfigured;
  default: return martlet_curl_failed;
  }
}
