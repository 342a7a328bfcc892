/* Reports of crashes and hangs: the version, the build ID and the threads' backtraces.
 *
 * A report goes to standard error, the log and a file. It has no memory contents, registers or
 * absolute addresses. The file of a crash ends with the public log (public_log.h), and begins:
 *
 *   erlmcp crashed: CAUSE
 *   time 2026-11-21T20:51:59.123Z wall_ms 1795294319123 boot_us 5300123456
 *   version 0.6.0 build ID HEX
 *   request ID method METHOD   (if the thread was handling one)
 *
 * A node's memory holds every user's credentials, so it writes backtraces instead of a core dump.
 * The thread that receives a fatal signal interrupts all others, and each records its own stack and
 * stops. Unwinding from another process would need ptrace, which a non-dumpable node does not
 * permit.
 *
 * Peers fail over as soon as the process has exited, so a report must not wait for a disk or a
 * pipe. Each destination is written by a short-lived process that shares the node's memory but
 * closes its sockets. The node waits at most 200 ms for the stacks, and 200 ms for the writers.
 *
 * The unwinder is that of backtrace(), loaded at startup. It then allocates nothing, and takes no
 * lock with glibc 2.35 or later. If it blocks on an older system, any stopped thread ends the
 * process after a second. If it faults on a damaged stack, the frames found so far are kept. Frame
 * pointers would lose the caller of a C library function, and libgcc's unwinder would require glibc
 * 2.35.
 *
 * A separate thread reports an event loop that makes no progress. It interrupts only the loops,
 * since a signal could fail a system call of the storage threads. It does not end the process,
 * because the stall may be temporary. */
#ifndef LIB_OS_CRASH_REPORT_H
#define LIB_OS_CRASH_REPORT_H

#include <stddef.h>
#include <sys/types.h>

/* The files are named KIND-report.N. A report is written with the number 0, and
 * crash_report_rotate() makes it number 1, the newest of those that are kept. */
#define CRASH_REPORT_PATH "%s/%s-report.%d"
enum { CRASH_REPORTS_KEPT = 3, CRASH_REPORT_BYTES_MAX = 256 << 10 };

/* Reports are public, so the suspect of a crash (lib/base/input_source.h) is appended to this file
 * in the same directory instead, for lib/base/quarantine.h. */
#define CRASH_SUSPECTS_PATH "%s/crash-suspects"

/* Where reports are written. The strings are copied. */
struct crash_report_config {
	const char *dir;       /* directory of the report files */
	const char *log_path;  /* the log file, or NULL for standard output */
	const char *json_node; /* the node's name if the log is in JSON; otherwise NULL */
};

/* From now on, report fatal signals and failed assertions, and then die of the same signal. Signals
 * that already have a handler, such as a sanitizer's, are left alone. Forked children write no
 * reports. Call it once, on the main thread. */
void crash_report_install(const struct crash_report_config *config);

/* Report that threads[0] hangs, with the backtraces of the n given thread IDs. The process keeps
 * running. Blocks while writing; only one thread may call it. */
void crash_report_hang(const pid_t *threads, size_t n);

/* Renumber the report files of a kind, "crash" or "hang", if there is a new one. */
void crash_report_rotate(const char *kind);

/* Return the kernel's boot ID as crash_report_install() has read it, or "". */
const char *crash_report_boot_id(void);

#endif
