/* Decides whether a node that has just started must stay unready, because an upstream or a
 * prerequisite works on another member but not here. That stops a rollout at the first node with a
 * wrong image or environment. Performs no I/O.
 *
 * A member that is held itself does not count, or all could hold each other. A node that has passed
 * is never held again, so an upstream's outage cannot make every node unready. Members test an
 * upstream again if a peer has never started it, because their last success may predate the fault.
 * They keep a running shared process, which may be the last. */
#ifndef NODE_HEALTH_ROLLOUT_H
#define NODE_HEALTH_ROLLOUT_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/json.h"
#include "node/feature/readiness/prerequisites.h"
#include "telemetry/metrics/upstream_stats.h"

/* What is known about another member. The pointers are borrowed. */
struct rollout_peer {
	const char *name;
	bool reachable;
	bool awaited; /* it is reachable, and its first response is still expected */
	/* Its latest list in the form of upstreams_json(), from any release, or NULL. */
	const json_t *upstreams;
	bool held;    /* it is held back itself, so it serves nobody in this node's place */
	uint32_t met; /* its prerequisites, or 0 if it has not reported them */
};

/* The verdicts, in increasing order of precedence. */
enum rollout_state {
	ROLLOUT_PASSED,   /* ready, and never held again */
	ROLLOUT_RELEASED, /* ready while the members on which an upstream worked are unreachable */
	ROLLOUT_ASKING,   /* not ready: a member has yet to report whether it runs the upstream */
	ROLLOUT_STARTING, /* not ready: the upstream works on a member, and is starting here */
	ROLLOUT_HELD,     /* not ready: it works on a member, and fails here */
};

/* A verdict with its cause. The pointers refer to the arguments of rollout_check(), and are NULL
 * for ROLLOUT_PASSED. */
struct rollout_verdict {
	enum rollout_state state;
	const struct upstream_stats *upstream;
	const char *peer;
	enum prerequisite prerequisite; /* the cause if upstream is NULL */
};

/* Return a new object whose keys are the names of the n upstreams that a node starts with, except
 * those in the comma-separated list `optional`, where "*" stands for all. */
json_t *rollout_select(const struct upstream_stats *upstreams, size_t n, const char *optional);

/* Compare this node's upstreams with those of its peers. unverified is from rollout_select(). An
 * upstream is removed from it for good once it works here, works on no peer that is not held
 * itself, or is no longer configured, so that nothing that happens to it later can make a serving
 * node unready. */
struct rollout_verdict rollout_check(json_t *unverified, const struct upstream_stats *upstreams,
                                     size_t n, const struct rollout_peer *peers, size_t n_peers);

/* Compare this node's prerequisites with those of its reachable peers. If may_wait is set, wait for
 * those that are still checking theirs. "@node" in the list `optional` waives all prerequisites. */
struct rollout_verdict rollout_check_prerequisites(const struct prerequisites *own,
                                                   const char *optional,
                                                   const struct rollout_peer *peers, size_t n_peers,
                                                   bool may_wait);

#endif
