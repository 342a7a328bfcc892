/* The reply to TO_NODE_MEMBERS (requests.h). */
#ifndef GATEWAY_FRONTEND_MEMBERS_H
#define GATEWAY_FRONTEND_MEMBERS_H

#include <stddef.h>
#include <stdint.h>

#include "replication/cluster/limits.h"

/* The cluster's ID, and its members sorted by name. */
struct member_names {
	uint64_t cluster_id;
	size_t n;
	size_t self; /* the position of this node */
	char names[MEMBERS_MAX][NODE_NAME_MAX];
};

#endif
