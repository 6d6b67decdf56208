// Stands in for Martlet in test_static_link.py: it uses the same libraries, and checks the table entries of the test.
#include <assert.h>
#include <crypt.h>
#include <expat.h>
#include <lmdb.h>
#include <math.h>
#include <netdb.h>
#include <nghttp2/nghttp2.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdio.h>
#include <yaml.h>
#include <zlib.h>
#include <zstd.h>

extern long sum_of_variables(void);

static void *use_libraries(void *unused) {
  unsigned char buffer[128];
  uLongf length = sizeof buffer;
  struct addrinfo *addresses;
  MDB_env *store;
  nghttp2_hd_inflater *inflater;
  yaml_parser_t parser;
  volatile double two = 2;
  assert(EVP_Digest("abc", 3, buffer, NULL, EVP_sha256(), NULL) && buffer[0] == 0xba);
  assert(compress(buffer, &length, (const Bytef *)"abc", 3) == Z_OK);
  assert(!ZSTD_isError(ZSTD_compress(buffer, sizeof buffer, "abc", 3, 1)));
  assert(crypt("abc", "$1$salt")[0] == '$');
  assert(getaddrinfo("localhost", "2379", NULL, &addresses) == 0);
  assert(mdb_env_create(&store) == 0);
  assert(nghttp2_hd_inflate_new(&inflater) == 0);
  assert(yaml_parser_initialize(&parser));
  assert(XML_ParserCreate(NULL));
  assert(pow(two, 10) == 1024 && lgamma(two) == 0);
  return unused;
}

int stub_main(void) {
  pthread_t thread;
  assert(pthread_create(&thread, NULL, use_libraries, NULL) == 0 && pthread_join(thread, NULL) == 0);
  printf("%ld\n", sum_of_variables());
  return 0;
}
