/* Intercepts libraft's Linux AIO system calls.
 *
 * libc has no wrappers for io_setup(), io_submit(), io_getevents() and io_destroy(), so libraft
 * uses syscall(). This file overrides syscall() for all libraries in the process, because the
 * dynamic linker searches the executable first. The override has the same arguments, result and
 * errno as libc's, and reports these four calls to aio_reaper.c. Where it is safe, io_destroy() is
 * deferred to the reaper thread, and io_submit() from the event loop is redirected to a worker. A
 * libraft version that does not use syscall() is unaffected.
 *
 * The reaper is a process-wide global, because syscall() has no context argument. For rationale and
 * alternatives, see doc/decisions/0010-contexts.md. */
#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "consensus/aio_reaper.h"

enum { ARGUMENTS = 6 };

typedef long call(long number, ...);

long counted_syscall(long number, ...) __asm__("syscall");

/* Return libc's syscall(). Concurrent first calls are safe: dlsym() gives each the same address. */
static call *libc_syscall(void)
{
	static _Atomic(call *) found;
	call *f = atomic_load_explicit(&found, memory_order_acquire);
	const int error = errno;
	void *symbol;

	if (f != NULL)
		return f;
	symbol = dlsym(RTLD_NEXT, "syscall");
	assert(symbol != NULL);
	memcpy(&f, &symbol, sizeof f);
	atomic_store_explicit(&found, f, memory_order_release);
	errno = error;
	return f;
}

static void destroy(unsigned long id)
{
	(void)libc_syscall()(SYS_io_destroy, id);
}

struct contexts *contexts_own(void)
{
	static struct contexts own = {.lock = PTHREAD_MUTEX_INITIALIZER,
	                              .wake = PTHREAD_COND_INITIALIZER,
	                              .destroy = destroy};

	return &own;
}

static long setup(call *real, const long a[ARGUMENTS])
{
	const long rv = real(SYS_io_setup, a[0], a[1]);
	const aio_context_t *ctx;

	memcpy(&ctx, &a[1], sizeof ctx);
	if (rv == 0)
		contexts_made(contexts_own(), *ctx);
	return rv;
}

/* Return true if an io_submit() comes from libraft's event loop, which uses an eventfd for
 * completions. Even an RWF_NOWAIT write blocks on a frozen file system, which would stall the loop.
 * Failing the call with EAGAIN makes libraft retry it on a worker thread. */
static bool is_of_the_loop(const long a[ARGUMENTS])
{
	struct iocb *const *writes;

	memcpy(&writes, &a[2], sizeof writes);
	return a[1] == 1 && writes != NULL && (writes[0]->aio_flags & IOCB_FLAG_RESFD) != 0 &&
	       (writes[0]->aio_rw_flags & RWF_NOWAIT) != 0;
}

/* Count requests before submitting them: another thread may collect a completion before io_submit()
 * returns. */
static long submit(call *real, const long a[ARGUMENTS])
{
	const unsigned long id = (unsigned long)a[0];
	const long asked = a[1] > 0 ? a[1] : 0;
	long rv;

	if (is_of_the_loop(a)) {
		errno = EAGAIN;
		return -1;
	}
	contexts_submitted(contexts_own(), id, asked);
	rv = real(SYS_io_submit, a[0], a[1], a[2]);
	contexts_fetched(contexts_own(), id, rv > 0 ? asked - rv : asked);
	return rv;
}

static long fetch(call *real, const long a[ARGUMENTS])
{
	const long rv = real(SYS_io_getevents, a[0], a[1], a[2], a[3], a[4]);

	if (rv > 0)
		contexts_fetched(contexts_own(), (unsigned long)a[0], rv);
	return rv;
}

/* Like libc, read six arguments regardless of how many were passed. AddressSanitizer is disabled
 * because this may read from the caller's stack frame. */
__attribute__((no_sanitize("address"))) long counted_syscall(long number, ...)
{
	call *real = libc_syscall();
	long a[ARGUMENTS];
	va_list rest;

	va_start(rest, number);
	for (int i = 0; i < ARGUMENTS; i++)
		a[i] = va_arg(rest, long);
	va_end(rest);
	switch (number) {
	case SYS_io_setup:
		return setup(real, a);
	case SYS_io_submit:
		return submit(real, a);
	case SYS_io_getevents:
		return fetch(real, a);
	case SYS_io_destroy:
		if (contexts_doom(contexts_own(), (unsigned long)a[0]))
			return 0;
		break;
	default:
		break;
	}
	return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
