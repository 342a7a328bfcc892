/* Decides whether a node that has just started must stay unready, because it cannot start an
 * upstream that works on another member. That stops a rollout at the first node with a wrong image
 * or environment. See "Rollouts" in doc/internals/decisions/0017-gateway.md. Performs no I/O. */
#ifndef NODE_ROLLOUT_H
#define NODE_ROLLOUT_H

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

#include "telemetry/metrics/upstream_stats.h"

/* What is known about another member. The pointers are borrowed. */
struct rollout_peer {
	const char *name;
	bool reachable;
	bool awaited; /* it is reachable, and its first response is still expected */
	/* Its latest list in the form of upstreams_json(), from any release, or NULL. */
	const json_t *upstreams;
	bool held; /* its own upstreams keep it unready, so it serves nobody in this node's place */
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
};

/* Return a new object whose keys are the names of the n upstreams that a node starts with, except
 * those in the comma-separated list `optional`, where "*" stands for all. Returns NULL if out of
 * memory. */
json_t *rollout_select(const struct upstream_stats *upstreams, size_t n, const char *optional);

/* Compare this node's upstreams with those of its peers. unverified is from rollout_select(). An
 * upstream is removed from it for good once it works here, works on no peer that is not held
 * itself, or is no longer configured, so that nothing that happens to it later can make a serving
 * node unready. */
struct rollout_verdict rollout_check(json_t *unverified, const struct upstream_stats *upstreams,
                                     size_t n, const struct rollout_peer *peers, size_t n_peers);

#endif
