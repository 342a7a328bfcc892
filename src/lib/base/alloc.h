/* Allocation that succeeds or aborts the process, so that callers need no error path.
 *
 * These functions never return NULL, and work on any thread. Release their results with free(). If
 * an input can make the size large, use a buf, an arena or plain malloc() instead, and return the
 * error. "Memory" in doc/internals/architecture.md has the reasons. */
#ifndef LIB_BASE_ALLOC_H
#define LIB_BASE_ALLOC_H

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/status.h"

/* Abort the process. The crash report and its alarm quote the assertion, so they name the cause. */
[[noreturn]] static inline void abort_for_lack_of_memory(void)
{
	assert(0 && "out of memory: check ulimit -v, ulimit -d and vm.overcommit_memory");
	abort();
}

/* Return the result of an allocation, or abort if it is NULL. */
CHECKED static inline void *require_memory(void *memory)
{
	if (memory == NULL)
		abort_for_lack_of_memory();
	return memory;
}

/* Allocate `size` uninitialized bytes. */
CHECKED static inline void *xmalloc(size_t size)
{
	return require_memory(malloc(size));
}

/* Allocate n zeroed elements of `size` bytes each. */
CHECKED static inline void *xcalloc(size_t n, size_t size)
{
	return require_memory(calloc(n, size));
}

/* Resize an array, which may be NULL, to n elements of `size` bytes each. Neither may be 0. */
CHECKED static inline void *xreallocarray(void *array, size_t n, size_t size)
{
	return require_memory(reallocarray(array, n, size));
}

/* Copy a string, which must not be NULL. */
CHECKED static inline char *xstrdup(const char *text)
{
	return require_memory(strdup(text));
}

/* Copy at most len bytes of a string, and terminate the copy. */
CHECKED static inline char *xstrndup(const char *text, size_t len)
{
	return require_memory(strndup(text, len));
}

/* Return a new string, formatted as by printf(). */
CHECKED PRINTF(1, 2) static inline char *xasprintf(const char *fmt, ...)
{
	va_list args;
	char *text;
	int len;

	va_start(args, fmt);
	len = vasprintf(&text, fmt, args);
	va_end(args);
	if (len < 0)
		abort_for_lack_of_memory();
	return text;
}

#endif
