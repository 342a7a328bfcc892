/* Applies the decisions of rollout.h to a running node: queries its peers, and keeps its readiness
 * and its alarms up to date. Main loop only. */
#ifndef NODE_WATCH_ROLLOUT_WATCH_H
#define NODE_WATCH_ROLLOUT_WATCH_H

#include <stdint.h>

#include "lib/base/json.h"
#include "node/health/rollout.h"

struct node;

/* The progress of a node's check. Zero it before use, and release `unverified` at the end. */
struct rollout_watch {
	bool announced_admission;           /* TO_FRONTEND_ADMITTED has been sent */
	struct prerequisites prerequisites; /* the HTTP thread's latest report; set by the node */
	int64_t files_due_us;     /* when a wait for the members' files raises the alarm, or 0 */
	bool cleared;             /* they no longer hold the node back, whatever happens to them */
	bool held;                /* ALARM_HELD_BACK is raised */
	int64_t probed_us;        /* time of the latest look for a peer that awaits the provider */
	bool has_stats;           /* the HTTP thread has reported the upstreams; set by the node */
	json_t *unverified;       /* see rollout_check(); NULL until the first check */
	enum rollout_state state; /* the latest verdict, if unverified is set */
	int64_t began_us;         /* time of the first check */
	int64_t checked_us;       /* time of the latest one */
	bool alarm;               /* ALARM_UPSTREAM_MISSING is raised */
	char message[940];        /* the causes and their fixes, or "" */
};

/* Compare the node with its peers if that is due. Call on every loop iteration. now_us is monotonic
 * time. */
void rollout_watch_tick(struct node *n, int64_t now_us);

/* Return why the node is held back, or NULL if it is not. The text is
 * valid until the next tick. */
const char *rollout_watch_obstacle(const struct node *n);

#endif
