/* Delays between attempts to start an upstream or one of its instances. */
#ifndef UPSTREAM_CORE_BACKOFF_H
#define UPSTREAM_CORE_BACKOFF_H

#include <stdint.h>

#include "upstream/core/options.h"

enum { UPSTREAM_BACKOFF_MAX_MS = 60000 /* longest delay between start attempts */ };

/* Exponential backoff state for restarting a failed upstream. */
struct upstream_backoff {
	unsigned failures; /* consecutive failures */
	int64_t failed_at_ms;
	int64_t retry_at_ms;
	int64_t requested_ms; /* the upstream has asked for no attempt before this time */
	char reason[UPSTREAM_REASON_MAX]; /* cause of the last failure */
};

/* Record a failure and schedule the next attempt. The first retry is immediate; later ones wait 1
 * s, 2 s, 4 s and so on, up to UPSTREAM_BACKOFF_MAX_MS. None is earlier than requested_ms. */
void upstream_backoff_record_failure(struct upstream_backoff *backoff, int64_t now_ms,
                                     const char *reason);
/* Forget the failures and allow the next attempt at once. The reason is kept. */
void upstream_backoff_reset(struct upstream_backoff *backoff);

#endif
