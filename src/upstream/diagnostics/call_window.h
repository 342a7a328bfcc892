/* The number of a node's recent calls to one upstream. No I/O; times are monotonic milliseconds. */
#ifndef UPSTREAM_DIAGNOSTICS_CALL_WINDOW_H
#define UPSTREAM_DIAGNOSTICS_CALL_WINDOW_H

#include <stdint.h>

enum {
	CALL_WINDOW_BUCKETS = 10,
	CALL_WINDOW_BUCKET_MS = 30000,
	CALL_WINDOW_MS = CALL_WINDOW_BUCKETS * CALL_WINDOW_BUCKET_MS,
};

/* Calls of the last CALL_WINDOW_MS. A zeroed struct is empty. */
struct call_window {
	uint64_t buckets[CALL_WINDOW_BUCKETS]; /* by period, modulo their number */
	int64_t period;                        /* of the latest call */
};

/* Count a call. */
void call_window_add(struct call_window *window, int64_t now_ms);

/* Return the number of calls in the window. */
uint64_t call_window_total(const struct call_window *window, int64_t now_ms);

#endif
