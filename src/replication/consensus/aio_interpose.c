/* Intercepts libraft's Linux AIO system calls.
 *
 * libc has no wrappers for io_setup(), io_submit(), io_getevents() and io_destroy(), so libraft
 * uses syscall(). This file overrides syscall() for all libraries in the process, because the
 * dynamic linker searches the executable first. The override has the same arguments, result and
 * errno as libc's, and reports these four calls to aio_reaper.c. Where it is safe, io_destroy() is
 * deferred to the reaper thread, and io_submit() from the event loop is redirected to a worker. A
 * libraft version that does not use syscall() is unaffected.
 *
 * The reaper is a process-wide global, because syscall() has no context argument.
 *
 * libraft's RWF_NOWAIT submissions still block on a frozen file system, so they get EAGAIN, which
 * makes libraft use its worker. A disk backend of our own would reimplement all storage to avoid
 * two calls. */
#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/syscall.h>

#include "replication/consensus/aio_reaper.h"

enum { SYSCALL_ARGS_MAX = 6 };

typedef long syscall_fn(long number, ...);

long interposed_syscall(long number, ...) __asm__("syscall");

/* Return libc's syscall(). Concurrent first calls are safe: dlsym() gives each the same address. */
static syscall_fn *libc_syscall(void)
{
	static _Atomic(syscall_fn *) cached;
	syscall_fn *f = atomic_load_explicit(&cached, memory_order_acquire);
	const int saved_errno = errno;
	void *symbol;

	if (f != NULL)
		return f;
	symbol = dlsym(RTLD_NEXT, "syscall");
	assert(symbol != NULL);
	memcpy(&f, &symbol, sizeof f);
	atomic_store_explicit(&cached, f, memory_order_release);
	errno = saved_errno;
	return f;
}

static void real_io_destroy(unsigned long id)
{
	(void)libc_syscall()(SYS_io_destroy, id);
}

struct aio_reaper *aio_reaper_global(void)
{
	static struct aio_reaper reaper = {.lock = PTHREAD_MUTEX_INITIALIZER,
	                                   .wake = PTHREAD_COND_INITIALIZER,
	                                   .destroy = real_io_destroy};

	return &reaper;
}

static long intercept_io_setup(syscall_fn *real, const long a[SYSCALL_ARGS_MAX])
{
	const long rv = real(SYS_io_setup, a[0], a[1]);
	const aio_context_t *ctx;

	memcpy(&ctx, &a[1], sizeof ctx);
	if (rv == 0)
		aio_reaper_track(aio_reaper_global(), *ctx);
	return rv;
}

/* Return true if an io_submit() comes from libraft's event loop, which uses an eventfd for
 * completions. Even an RWF_NOWAIT write blocks on a frozen file system, which would stall the loop.
 * Failing the call with EAGAIN makes libraft retry it on a worker thread. */
static bool is_event_loop_write(const long a[SYSCALL_ARGS_MAX])
{
	struct iocb *const *writes;

	memcpy(&writes, &a[2], sizeof writes);
	return a[1] == 1 && writes != NULL && (writes[0]->aio_flags & IOCB_FLAG_RESFD) != 0 &&
	       (writes[0]->aio_rw_flags & RWF_NOWAIT) != 0;
}

/* Count requests before submitting them: another thread may collect a completion before io_submit()
 * returns. */
static long intercept_io_submit(syscall_fn *real, const long a[SYSCALL_ARGS_MAX])
{
	const unsigned long id = (unsigned long)a[0];
	const long requested = a[1] > 0 ? a[1] : 0;
	long rv;

	if (is_event_loop_write(a)) {
		errno = EAGAIN;
		return -1;
	}
	aio_reaper_on_submit(aio_reaper_global(), id, requested);
	rv = real(SYS_io_submit, a[0], a[1], a[2]);
	aio_reaper_on_complete(aio_reaper_global(), id, rv > 0 ? requested - rv : requested);
	return rv;
}

static long intercept_io_getevents(syscall_fn *real, const long a[SYSCALL_ARGS_MAX])
{
	const long rv = real(SYS_io_getevents, a[0], a[1], a[2], a[3], a[4]);

	if (rv > 0)
		aio_reaper_on_complete(aio_reaper_global(), (unsigned long)a[0], rv);
	return rv;
}

/* Like libc, read six arguments regardless of how many were passed. AddressSanitizer is disabled
 * because this may read from the caller's stack frame. */
__attribute__((no_sanitize("address"))) long interposed_syscall(long number, ...)
{
	syscall_fn *real = libc_syscall();
	long a[SYSCALL_ARGS_MAX];
	va_list rest;

	va_start(rest, number);
	for (int i = 0; i < SYSCALL_ARGS_MAX; i++)
		a[i] = va_arg(rest, long);
	va_end(rest);
	switch (number) {
	case SYS_io_setup:
		return intercept_io_setup(real, a);
	case SYS_io_submit:
		return intercept_io_submit(real, a);
	case SYS_io_getevents:
		return intercept_io_getevents(real, a);
	case SYS_io_destroy:
		if (aio_reaper_defer_destroy(aio_reaper_global(), (unsigned long)a[0]))
			return 0;
		break;
	case SYS_io_uring_setup: /* libuv 1.45 would use it to bypass lib/os/epoll_overflow.h */
		errno = ENOSYS;
		return -1;
	default:
		break;
	}
	return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
