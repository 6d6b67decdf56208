#if !__has_include(<openssl/crypto.h>)
#error "openssl/crypto.h is missing. Run Martlet's Tests/install, or: sudo apt-get install libssl-dev"
#endif

#include <openssl/crypto.h>
#include <openssl/ecdsa.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
