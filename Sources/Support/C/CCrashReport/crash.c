#define _GNU_SOURCE
#include "CCrashReport.h"
#include "CSupport.h"

#include <errno.h>
#include <link.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>
#include <unwind.h>

enum {
    FILES_MAX = 64,
    FRAMES_MAX = 48,
    BUILD_ID_BYTES_MAX = 32,
    HANDLER_STACK_BYTES = 64 << 10,
    // What glibc gives a thread if the stack is unlimited.
    THREAD_STACK_BYTES_MIN = 2 << 20,
    // For an output that is full, and for one that hangs.
    OUTPUT_WAIT_MILLISECONDS = 20,
    REPORT_SECONDS_MAX = 1,
};

static const char *const signal_names[NSIG] = {
    [SIGILL] = "SIGILL", [SIGTRAP] = "SIGTRAP", [SIGSEGV] = "SIGSEGV", [SIGBUS] = "SIGBUS",
    [SIGFPE] = "SIGFPE", [SIGABRT] = "SIGABRT", [SIGQUIT] = "SIGQUIT", [SIGSYS] = "SIGSYS",
};

// Collected in advance, because the handler must neither allocate nor take a lock. The first file is the program.
static struct { const char *name; uintptr_t base, end; } files[FILES_MAX];
static int file_count;
static char build_id[2 * BUILD_ID_BYTES_MAX + 1] = "unknown";
static char build[256];
static int dumps_core;

static atomic_int fatal_signal;

// MARK: The handler

static void finish(int unused) {
    (void)unused;
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, fatal_signal);
    signal(fatal_signal, SIG_DFL);
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
    raise(fatal_signal);
    // The first process of a container ignores that.
    _exit(128 + fatal_signal);
}

// One write for the parts, which end with NULL, so that the log of other threads does not split a line.
static void print(const char *const *parts) {
    char line[512];
    size_t length = 0;
    for (; *parts; parts++) {
        for (const char *next = *parts; *next && length < sizeof line; next++) line[length++] = *next;
    }
    struct pollfd output = {.fd = STDERR_FILENO, .events = POLLOUT};
    if (poll(&output, 1, OUTPUT_WAIT_MILLISECONDS) == 0 || write(STDERR_FILENO, line, length) < 0) finish(0);
}

static _Unwind_Reason_Code print_frame(struct _Unwind_Context *frame, void *argument) {
    int *count = argument;
    int is_interrupted = 0;
    uintptr_t address = _Unwind_GetIPInfo(frame, &is_interrupted);
    // The handler's own frames come first.
    if (*count == 0 && !is_interrupted) return _URC_NO_REASON;
    if (address == 0) return _URC_END_OF_STACK;
    // A return address may belong to the line after the call.
    if (!is_interrupted) address--;
    int file = 0;
    while (file < file_count && (address < files[file].base || address >= files[file].end)) file++;
    // An address outside of all files may be data that has overwritten the stack.
    if (file == file_count) return _URC_END_OF_STACK;
    char digits[2 * sizeof address + 1] = {0};
    char *first = digits + sizeof digits - 1;
    for (address -= files[file].base; address > 0; address /= 16) *--first = "0123456789abcdef"[address % 16];
    print((const char *[]){"  ", files[file].name, "+0x", first, "\n", NULL});
    return ++*count < FRAMES_MAX ? _URC_NO_REASON : _URC_END_OF_STACK;
}

static void report(int number, siginfo_t *info, void *context) {
    (void)context;
    int none = 0;
    if (!atomic_compare_exchange_strong(&fatal_signal, &none, number)) {
        for (;;) pause();
    }
    // A core dump has keys and values, and the ports stay open and silent while it is written.
    if (!dumps_core) prctl(PR_SET_DUMPABLE, 0);
    signal(SIGALRM, finish);
    alarm(REPORT_SECONDS_MAX);
    char thread[17] = "";
    prctl(PR_GET_NAME, thread);
    // The guard of LMDB's calls raises a signal again that it has received.
    const int is_sent = info->si_code == SI_USER || (info->si_code == SI_TKILL && number != SIGABRT);
    const char *sender = is_sent ? ", sent by another process" : "";
    print((const char *[]){"\n", files[0].name, " crashed: ", signal_names[number], sender, "\n", build,
                           "thread: ", thread, "\nstack:\n", NULL});
    int count = 0;
    _Unwind_Backtrace(print_frame, &count);
    print((const char *[]){"See \"A crash\" in the guide troubleshooting.md.\n", NULL});
    finish(0);
}

// MARK: Preparation

static void read_build_id(const char *next, const char *end) {
    while (next + sizeof(ElfW(Nhdr)) <= end) {
        const ElfW(Nhdr) *note = (const void *)next;
        const char *content = next + sizeof *note + (note->n_namesz + 3) / 4 * 4;
        for (size_t i = 0; note->n_type == NT_GNU_BUILD_ID && i < note->n_descsz && i < BUILD_ID_BYTES_MAX; i++) {
            snprintf(build_id + 2 * i, 3, "%02hhx", content[i]);
        }
        next = content + (note->n_descsz + 3) / 4 * 4;
    }
}

static int add_file(struct dl_phdr_info *file, size_t size, void *program) {
    (void)size;
    files[file_count].name = file_count == 0 ? program : basename(file->dlpi_name);
    files[file_count].base = file->dlpi_addr;
    for (const ElfW(Phdr) *segment = file->dlpi_phdr; segment < file->dlpi_phdr + file->dlpi_phnum; segment++) {
        const char *start = (const char *)(file->dlpi_addr + segment->p_vaddr);
        if (segment->p_type == PT_LOAD) files[file_count].end = (uintptr_t)start + segment->p_memsz;
        if (segment->p_type == PT_NOTE && file_count == 0) read_build_id(start, start + segment->p_memsz);
    }
    return ++file_count == FILES_MAX;
}

// The default size follows `ulimit -s`, of which the handler's part may leave too little.
static void enlarge_thread_stacks(void) {
    pthread_attr_t defaults;
    if (pthread_getattr_default_np(&defaults) != 0) return;
    size_t stack_bytes;
    if (pthread_attr_getstacksize(&defaults, &stack_bytes) == 0 && stack_bytes < THREAD_STACK_BYTES_MIN) {
        pthread_attr_setstacksize(&defaults, THREAD_STACK_BYTES_MIN);
        pthread_setattr_default_np(&defaults);
    }
    pthread_attr_destroy(&defaults);
}

void martlet_report_crashes(const char *program, const char *version) {
    enlarge_thread_stacks();
    static char stack[HANDLER_STACK_BYTES];
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
    dl_iterate_phdr(add_file, strdup(program));
    snprintf(build, sizeof build, "version: %s%s%s\nbuild ID: %s\n", version, *martlet_commit() ? ", commit " : "",
             martlet_commit(), build_id);
    const char *core = getenv("MARTLET_CORE_DUMP");
    dumps_core = core && strcmp(core, "1") == 0;
    // With the other signals blocked, a fault in the handler ends the process.
    struct sigaction action = {.sa_sigaction = report, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    sigfillset(&action.sa_mask);
    sigdelset(&action.sa_mask, SIGALRM);
    for (int number = 1; number < NSIG; number++) {
        if (signal_names[number]) sigaction(number, &action, NULL);
    }
}

// MARK: Stack overflows

struct thread_start {
    void *(*body)(void *);
    void *argument;
};

// Reserves the beginning of the thread's stack for the handler, which could not run at its end.
static void *run_thread(void *argument) {
    const struct thread_start start = *(struct thread_start *)argument;
    free(argument);
    char stack[HANDLER_STACK_BYTES];
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
    void *result = start.body(start.argument);
    sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
    return result;
}

extern __typeof__(pthread_create) __real_pthread_create;

// The linker's --wrap leads here, except from shared libraries.
int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*body)(void *), void *argument) {
    size_t stack_bytes;
    if (attributes && pthread_attr_getstacksize(attributes, &stack_bytes) == 0 && stack_bytes < 8 * HANDLER_STACK_BYTES) {
        return __real_pthread_create(thread, attributes, body, argument);
    }
    struct thread_start *start = malloc(sizeof *start);
    if (!start) return EAGAIN;
    *start = (struct thread_start){body, argument};
    const int failure = __real_pthread_create(thread, attributes, run_thread, start);
    if (failure) free(start);
    return failure;
}
