/* The node's memory budgets (doc/guides/limits.md). */
#ifndef NODE_MEMORY_BUDGETS_H
#define NODE_MEMORY_BUDGETS_H

#include <stdint.h>

#include "config/config.h"

/* Budgets in bytes. */
struct memory_budgets {
	uint64_t http_buffers; /* request bodies and unsent responses */
	uint64_t requests;     /* parsed requests, until their calls end */
	uint64_t
	    upstream_buffers; /* incomplete output and unread input of upstreams and commands */
	uint64_t store;       /* the replicated state, while this node is the leader */
	/* Log entries between snapshots, which stay in memory. They may also use what the state
	 * leaves of its budget. */
	uint64_t raft_log;
};

/* Return the configured budgets. Those set to 0 are derived from memory, the bytes available to the
 * node (host_memory_limit()). Each is raised to what the largest message needs. */
struct memory_budgets memory_budgets_derive(const struct node_config *config, uint64_t memory);

#endif
