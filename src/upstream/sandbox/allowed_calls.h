/* The system calls that a sandboxed process can make without its supervisor. filter.c restricts the
 * arguments of some. Every other call goes to the supervisor, which performs it or returns
 * ENOSYS. */
#ifndef UPSTREAM_SANDBOX_ALLOWED_CALLS_H
#define UPSTREAM_SANDBOX_ALLOWED_CALLS_H

#include <stddef.h>

/* libseccomp's numbers of the calls. Those that this architecture lacks are negative. */
extern const int allowed_calls[];
extern const size_t n_allowed_calls;

#endif
