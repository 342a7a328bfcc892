/* What the background threads have in common. Choose one by the job:
 *
 *   lib/os/worker_pool.h   blocking work whose result an event loop needs
 *   lib/os/path_io.h       reads of an operator's files, for code that cannot wait for a callback
 *   lib/os/async_writer.h  ordered writes that may be dropped when the disk hangs
 *   lib/os/line_writer.h   lines that must become durable
 *   lib/os/loop_thread.h   a second event loop
 *
 * Each has its own threads, so that a hanging disk stops nothing else. */
#ifndef LIB_OS_THREAD_H
#define LIB_OS_THREAD_H

#include <pthread.h>
#include <stdint.h>

#include "lib/base/status.h"

/* The signals that every thread must accept, for lib/os/crash_report.h: those that end the process
 * with a report, and the one that asks a thread for its backtrace. */
#define THREAD_FATAL_SIGNALS SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT, SIGTRAP, SIGSYS
#define THREAD_STACK_SIGNAL  SIGRTMIN

enum { THREAD_SIGNAL_STACK_BYTES = 64 << 10 };

/* Run the calling thread's signal handlers in the THREAD_SIGNAL_STACK_BYTES at memory, so that they
 * work after a stack overflow. Returns false if it has such a stack already, as with a sanitizer.
 */
bool thread_set_signal_stack(void *memory);

/* Run run(arg) on a new, joinable thread with a signal stack. It blocks all signals but those
 * above, since the main loop handles them. Returns 0, or the errno value of the failure. */
CHECKED int thread_start(pthread_t *ret, void *(*run)(void *arg), void *arg);

/* Join the thread. Returns false if it is still running after about timeout_ms. Neither a clock
 * step nor a pause of the whole process counts toward that. */
bool thread_join_within(pthread_t thread, unsigned timeout_ms);

/* Return the time of CLOCK_MONOTONIC in microseconds. */
int64_t thread_now_us(void);

/* Wait for cond like pthread_cond_wait(), but return false once thread_now_us() has reached
 * deadline_us. */
bool thread_wait_until(pthread_cond_t *cond, pthread_mutex_t *lock, int64_t deadline_us);

#endif
