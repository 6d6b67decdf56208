#if !__has_include(<openssl/crypto.h>)
#error "openssl/crypto.h is missing. Run Martlet's Tests/install, or: sudo apt-get install libssl-dev"
#endif

// BoringSSL defines these differently, which Clang rejects in a debug build of a target that uses both Crypto and TLS.
#define buf_mem_st openssl_buf_mem_st
#define CRYPTO_dynlock openssl_CRYPTO_dynlock

#include <openssl/crypto.h>
#include <openssl/ecdsa.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>
