#include "CGuardedLMDB.h"

#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <string.h>

// Where a fault on this thread continues; null outside of guarded calls.
static __thread sigjmp_buf *volatile landing;

static struct sigaction previous_bus;
static struct sigaction previous_segv;

static void on_signal(int number, siginfo_t *info, void *context) {
    (void)context;
    // A positive code means that an instruction raised the signal, and not another process.
    const int is_fault = info->si_code > 0;
    if (landing && is_fault) siglongjmp(*landing, 1);
    sigaction(number, number == SIGBUS ? &previous_bus : &previous_segv, NULL);
    // After a fault, the instruction runs again and raises the signal itself.
    if (!is_fault) raise(number);
}

static void on_assertion(MDB_env *env, const char *message) {
    (void)env;
    (void)message;
    if (landing) siglongjmp(*landing, 1);
}

static void install_handlers(void) {
    // SA_NODEFER leaves the signal mask as it is, so a jump need not save it with a system call.
    struct sigaction action = {
        .sa_sigaction = on_signal,
        .sa_flags = SA_SIGINFO | SA_NODEFER | SA_ONSTACK,
    };
    sigemptyset(&action.sa_mask);
    sigaction(SIGBUS, &action, &previous_bus);
    sigaction(SIGSEGV, &action, &previous_segv);
}

void martlet_mdb_guard(MDB_env *env) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install_handlers);
    mdb_env_set_assert(env, on_assertion);
}

#define RETURN_GUARDED(call)                         \
    sigjmp_buf here;                                 \
    if (sigsetjmp(here, 0)) {                        \
        landing = NULL;                              \
        return MARTLET_MDB_FAULT;                    \
    }                                                \
    landing = &here;                                 \
    __atomic_signal_fence(__ATOMIC_SEQ_CST);         \
    const int status = (call);                       \
    __atomic_signal_fence(__ATOMIC_SEQ_CST);         \
    landing = NULL;                                  \
    return status

int martlet_mdb_copy(void *target, const void *source, size_t length) {
    if (length == 0) return 0;
    RETURN_GUARDED((memcpy(target, source, length), 0));
}

int martlet_mdb_env_info(MDB_env *env, MDB_envinfo *info) {
    RETURN_GUARDED(mdb_env_info(env, info));
}

int martlet_mdb_env_stat(MDB_env *env, MDB_stat *stat) {
    RETURN_GUARDED(mdb_env_stat(env, stat));
}

int martlet_mdb_txn_begin(MDB_env *env, unsigned int flags, MDB_txn **txn) {
    RETURN_GUARDED(mdb_txn_begin(env, NULL, flags, txn));
}

int martlet_mdb_txn_renew(MDB_txn *txn) {
    RETURN_GUARDED(mdb_txn_renew(txn));
}

int martlet_mdb_txn_commit(MDB_txn *txn) {
    RETURN_GUARDED(mdb_txn_commit(txn));
}

int martlet_mdb_cursor_get(MDB_cursor *cursor, MDB_val *key, MDB_val *data, MDB_cursor_op op) {
    RETURN_GUARDED(mdb_cursor_get(cursor, key, data, op));
}

int martlet_mdb_cursor_put(MDB_cursor *cursor, MDB_val *key, MDB_val *data, unsigned int flags) {
    RETURN_GUARDED(mdb_cursor_put(cursor, key, data, flags));
}

int martlet_mdb_cursor_del(MDB_cursor *cursor) {
    RETURN_GUARDED(mdb_cursor_del(cursor, 0));
}
