/* Decides when requests have been queuing for long enough to raise an alarm. A burst or a pause of
 * the process does not raise it. Performs no I/O.
 *
 * It also decides when work that no client waits for should slow down. The node's own queues do not
 * always show that: on saturated processors, the kernel favors its briefly running threads, and
 * calls wait in a load balancer or server on the same host instead. */
#ifndef GATEWAY_FRONTEND_QUEUE_WATCH_H
#define GATEWAY_FRONTEND_QUEUE_WATCH_H

#include <stdint.h>

enum {
	QUEUE_WATCH_DELAY_US = 250000, /* a wait of this length counts as queuing */
	QUEUE_WATCH_SUSTAIN_US =
	    5000000, /* of queuing to raise the alarm, and without to clear it */
};

/* The recent history of the queues. It starts zeroed. */
struct queue_watch {
	int64_t sampled_us; /* time of the latest sample */
	int64_t level_us;   /* time with queuing minus time without, from 0 to the sustain time */
	int64_t busy_until_us; /* until then, work that no client waits for should slow down */
	bool raised;
	int64_t served_us;       /* when a request last ended; set by the owner */
	int64_t idle_us;         /* the host's idle time, or 0 if it is unknown */
	int64_t idle_sampled_us; /* when it was that */
};

/* Record that requests wait for delay_us at the monotonic time now_us, and return whether the alarm
 * should be active. Call it about ten times per second. */
bool queue_watch_sample(struct queue_watch *watch, int64_t now_us, int64_t delay_us);

/* Return whether to call queue_watch_sample_idle(), as of the latest queue_watch_sample(). */
bool queue_watch_needs_idle_time(const struct queue_watch *watch);

/* Record for how long the host's processors have been idle in total. 0 means unknown. */
void queue_watch_sample_idle(struct queue_watch *watch, int64_t idle_us);

#endif
