/* Whose calls have been failing, to tell a fault of the upstream from one user's errors. No I/O;
 * times are monotonic milliseconds. */
#ifndef UPSTREAM_DIAGNOSTICS_FAILURE_SOURCES_H
#define UPSTREAM_DIAGNOSTICS_FAILURE_SOURCES_H

#include <stdint.h>

enum { FAILURE_SOURCES_MAX = 3 };

/* The failures of one user, or of all callers who are not users. */
struct failure_source {
	uint64_t user; /* a hash of the principal, or 0 if it is not one user */
	uint64_t failures;
	int64_t last_ms;
};

/* The callers whose calls failed most recently. A zeroed struct is empty. */
struct failure_sources {
	struct failure_source latest[FAILURE_SOURCES_MAX];
};

/* Record a failed call of principal, which may be NULL. */
void failure_sources_add(struct failure_sources *sources, int64_t now_ms, const char *principal);

/* Return whether at least two failures remain without those of the user who has the most. A
 * caller's failures are forgotten CALL_WINDOW_MS after the last one. */
bool failure_sources_are_several(const struct failure_sources *sources, int64_t now_ms);

#endif
