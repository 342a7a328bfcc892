/* Alarms for the HTTP thread: it has reached its connection limit, or it is stalled. */
#ifndef NODE_HTTP_WATCH_H
#define NODE_HTTP_WATCH_H

#include <stdbool.h>
#include <stdint.h>

struct node;

struct http_watch {
	bool full;         /* the alarm stands */
	uint64_t closed;   /* so many were, at the last look ... */
	int64_t closed_us; /* ... and the last ones then */
	uint64_t told;     /* so many when the log was told last ... */
	int64_t told_us;   /* ... and then */

	bool stalled;       /* the http_stalled alarm is active */
	uint64_t ticks;     /* frontend_ticks() at the last check */
	int64_t checked_us; /* time of the last check */
	int64_t stalled_us; /* how long ticks has not changed */
};

/* Once a second. */
void http_watch_look(struct node *n);

#endif
