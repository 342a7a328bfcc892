/* Alarms for the HTTP thread: it has reached its connection limit, or it is stalled. */
#ifndef NODE_WATCH_HTTP_WATCH_H
#define NODE_WATCH_HTTP_WATCH_H

#include <stdint.h>

struct node;

/* State for detecting that the HTTP server is at its connection limit or that its thread is
 * stalled. */
struct http_watch {
	bool at_limit;         /* the connection limit alarm is active */
	uint64_t dropped;      /* connections evicted or rejected as of the last check */
	int64_t last_drop_us;  /* when `dropped` last increased */
	uint64_t logged_drops; /* value of `dropped` at the last log message */
	int64_t last_log_us;   /* time of the last log message */

	bool stalled;       /* the http_stalled alarm is active */
	uint64_t ticks;     /* frontend_ticks() at the last check */
	int64_t checked_us; /* time of the last check */
	int64_t stalled_us; /* how long ticks has not changed */
};

/* Raise or clear the alarms for the HTTP connection limit and a stalled HTTP thread. Call once per
 * second on the node's loop thread. */
void http_watch_check(struct node *n);

#endif
