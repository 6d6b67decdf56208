// A library for LD_PRELOAD that reports the version of LMDB 1.0.
char *mdb_version(int *major, int *minor, int *patch) {
  if (major) *major = 1;
  if (minor) *minor = 0;
  if (patch) *patch = 0;
  return "LMDB 1.0.0";
}
