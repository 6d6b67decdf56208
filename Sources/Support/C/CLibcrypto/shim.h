#if !__has_include(<openssl/crypto.h>)
#error "openssl/crypto.h is missing. Run Martlet's Tests/install, or install libssl-dev (apt) or openssl-devel (dnf)"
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

#if OPENSSL_VERSION_NUMBER < 0x30000000
#error "Martlet needs OpenSSL 3.0 or later"
#endif

// ASN1_STRING is opaque from OpenSSL 4 on, so Swift imports pointers to it as different types, and cannot name it.

/// Also for times and integers.
typedef const ASN1_STRING *martlet_asn1_string;

/// The result is valid only if `kind` is one whose values are strings.
static inline martlet_asn1_string martlet_general_name_string(const GENERAL_NAME *name, int *kind) {
    return GENERAL_NAME_get0_value(name, kind);
}

static inline void martlet_general_name_take_string(GENERAL_NAME *name, int kind, ASN1_STRING *string) {
    GENERAL_NAME_set0_value(name, kind, string);
}
