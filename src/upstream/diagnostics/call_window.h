/* The recent outcomes of a node's calls to one upstream, and whether most of them fail. No I/O;
 * times are monotonic milliseconds. */
#ifndef UPSTREAM_DIAGNOSTICS_CALL_WINDOW_H
#define UPSTREAM_DIAGNOSTICS_CALL_WINDOW_H

#include <stdint.h>

enum {
	CALL_WINDOW_BUCKETS = 10,
	CALL_WINDOW_BUCKET_MS = 30000,
	CALL_WINDOW_MS = CALL_WINDOW_BUCKETS * CALL_WINDOW_BUCKET_MS,
};

/* A number of calls, and how many of them failed. */
struct call_counts {
	uint64_t calls;
	uint64_t failures;
};

/* Outcomes of the last CALL_WINDOW_MS. A zeroed struct is empty. */
struct call_window {
	struct call_counts buckets[CALL_WINDOW_BUCKETS]; /* by period, modulo their number */
	int64_t period;                                  /* of the latest call */
	uint32_t history;            /* a set bit for each failure; bit 0 is the latest call */
	uint64_t suspect;            /* the client of the latest failure */
	int64_t suspect_ms;          /* time of that failure */
	int64_t others_succeeded_ms; /* latest success of another client since it began, or 0 */
};

/* Record the outcome of a call. client is any number that tells callers apart. */
void call_window_add(struct call_window *window, int64_t now_ms, uint64_t client, bool failed);

/* Return the totals of the window. */
struct call_counts call_window_totals(const struct call_window *window, int64_t now_ms);

/* Return whether none of the last 5 calls failed. */
bool call_window_has_recovered(const struct call_window *window);

/* Return whether at least 5 calls in the window failed, as did most of the last 10 calls or of the
 * last 30 to 60 s. It is false after 5 successes in a row, and while only one client's calls fail
 * and those of others succeed. */
bool call_window_mostly_fails(const struct call_window *window, int64_t now_ms);

#endif
