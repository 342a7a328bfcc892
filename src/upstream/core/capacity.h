/* Whether a node has room for an instance, as the placement policy sees it. */
#ifndef UPSTREAM_CORE_CAPACITY_H
#define UPSTREAM_CORE_CAPACITY_H

/* This node's capacity for a new instance of an upstream. The values are sent to other nodes. */
enum upstream_capacity {
	UPSTREAM_HAS_ROOM,       /* an instance can start without displacing another */
	UPSTREAM_WOULD_EVICT,    /* a limit is reached, but an idle instance could be stopped */
	UPSTREAM_NO_ROOM,        /* a limit is reached, and a call would probably be rejected */
	UPSTREAM_START_FAILING,  /* the most recent attempt to start it on this node failed */
	UPSTREAM_FAILED_EARLIER, /* cluster-wide only: its last start failed, but may be retried */
	/* It is failing or slow, and has not started since this node did. Not for cluster-wide
	 * upstreams. */
	UPSTREAM_NEVER_STARTED,
};

/* Return whether a node with this capacity cannot start the upstream. */
static inline bool upstream_capacity_is_failing(enum upstream_capacity capacity)
{
	return capacity == UPSTREAM_START_FAILING || capacity == UPSTREAM_NEVER_STARTED;
}

#endif
