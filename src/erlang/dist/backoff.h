/* Reconnection schedule for a peer: exponential backoff with jitter and no retry limit.
 *
 * The first retry follows within about 50 ms, to recover quickly from a transient failure. The cap
 * is low because a small cluster cannot cause a connection storm, and a healed partition should be
 * detected quickly. Evidence that the peer is alive, such as a connection (even a refused one),
 * resets the backoff. */
#ifndef ERLANG_DIST_BACKOFF_H
#define ERLANG_DIST_BACKOFF_H

#include <stdint.h>

enum {
	DIAL_BACKOFF_INITIAL_MS = 50, /* backoff interval for the first retry */
	DIAL_BACKOFF_MAX_MS = 200,    /* maximum delay between attempts */
	DIAL_TIMEOUT_MIN_MS = 100,
	DIAL_TIMEOUT_MAX_MS = 300,        /* retry a lost SYN sooner than the kernel's 1 s */
	DIAL_HANDSHAKE_TIMEOUT_MS = 2000, /* time allowed from connection to authentication */
	DIAL_TIMEOUT_DISTANT_MS = 400,    /* enough for the longest supported round-trip time */
	DIAL_DISTANT_PERIOD = 8,          /* one in this many failing attempts waits that long */
};

/* Backoff state for connection attempts to one peer. */
struct dial_backoff {
	unsigned failures;       /* consecutive failed attempts */
	int64_t next_attempt_ms; /* earliest time of the next attempt */
};

/* Initialize the backoff so that the first connection attempt is allowed at now_ms. */
void dial_backoff_init(struct dial_backoff *d, int64_t now_ms);
/* Record a failed connection attempt, and schedule the next one after 50% to 100% of the current
 * backoff interval. random is any random value and supplies the jitter. */
void dial_backoff_on_failure(struct dial_backoff *d, int64_t now_ms, uint64_t random);
/* Reset the backoff and allow an immediate connection attempt. Call when the peer is known to be
 * alive. */
void dial_backoff_reset(struct dial_backoff *d, int64_t now_ms);

/* Return the connect timeout for a peer whose previous connection took connect_ms to establish
 * (negative if it has never connected). A partition drops the SYN, so a shorter timeout detects
 * sooner that the partition has healed. The path may also have become slower, so the timeout is
 * occasionally longer, depending on the number of consecutive failures. */
int64_t dial_timeout_ms(int64_t connect_ms, unsigned failures);

#endif
