// LMDB's functions that touch the mapped file, guarded against a damaged one.
//
// LMDB trusts its pages. A damaged page can make it read outside of the map (SIGSEGV) or fail an
// assertion, and a truncated or unreadable file raises SIGBUS. These functions return
// MARTLET_MDB_FAULT instead. Faults anywhere else still go to the handlers that were there before.
//
// A read transaction can be ended after a fault. A write transaction cannot: LMDB may have left
// pointers into the abandoned stack in it, so it and its environment must be leaked.
//
// Swift code gets all of LMDB through this module. Importing CMartletLMDB as well would declare
// everything twice.

#ifndef C_MARTLET_GUARDED_LMDB_H
#define C_MARTLET_GUARDED_LMDB_H

#if !__has_include(<lmdb.h>)
#error "lmdb.h is missing. Run Martlet's Tests/install, or install liblmdb-dev (apt) or lmdb-devel (dnf)"
#endif

#include <lmdb.h>
#include <stddef.h>
#include <stdint.h>

/// From 0.9.70 on, the numbers are those of development versions and of LMDB 1, which has another file format.
#define MARTLET_MDB_IS_SUPPORTED(version) ((version) >= MDB_VERINT(0, 9, 24) && (version) < MDB_VERINT(0, 9, 70))

#if !MARTLET_MDB_IS_SUPPORTED(MDB_VERSION_FULL)
#error "Martlet needs LMDB 0.9.24 or a later release of 0.9"
#endif

/// Whether the library that is loaded is supported, which need not be that of the header.
static inline int martlet_mdb_is_supported(void) {
    int major, minor, patch;
    mdb_version(&major, &minor, &patch);
    return MARTLET_MDB_IS_SUPPORTED(MDB_VERINT(major, minor, patch));
}

/// Outside of the range of LMDB's own codes.
#define MARTLET_MDB_FAULT (-30600)

/// Must be called for each environment before any other function here.
void martlet_mdb_guard(MDB_env *env);

/// Copies bytes that LMDB has returned a pointer to.
int martlet_mdb_copy(void *target, const void *source, size_t length);

int martlet_mdb_env_info(MDB_env *env, MDB_envinfo *info);
int martlet_mdb_env_stat(MDB_env *env, MDB_stat *stat);
int martlet_mdb_txn_begin(MDB_env *env, unsigned int flags, MDB_txn **txn);
int martlet_mdb_txn_renew(MDB_txn *txn);
int martlet_mdb_txn_commit(MDB_txn *txn);
int martlet_mdb_cursor_get(MDB_cursor *cursor, MDB_val *key, MDB_val *data, MDB_cursor_op op);
int martlet_mdb_cursor_put(MDB_cursor *cursor, MDB_val *key, MDB_val *data, unsigned int flags);
int martlet_mdb_cursor_del(MDB_cursor *cursor);

// Calls about the page cache that Swift's Glibc module lacks.

/// Reads from the page cache without waiting for the disk. Returns 0, EAGAIN if some of the bytes
/// are not cached, or another errno, for example where the file system cannot tell.
int martlet_read_cached(int descriptor, void *buffer, size_t length, int64_t offset);

/// How many page faults of the calling thread have waited for a disk.
long martlet_major_faults(void);

#endif
