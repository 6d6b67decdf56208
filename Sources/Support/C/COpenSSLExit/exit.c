#include <stddef.h>
#include <stdint.h>

// OpenSSL frees its state in an exit handler, which crashes a thread that is still using it. Neither an application's
// event loops nor the backup's threads are joined. Only OpenSSL's first initialization can omit the handler.
#define OPENSSL_INIT_NO_ATEXIT 0x00080000
extern int OPENSSL_init_crypto(uint64_t options, const void *settings) __attribute__((weak));

__attribute__((constructor)) static void keep_openssl_at_exit(void) {
  if (OPENSSL_init_crypto) OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
}
