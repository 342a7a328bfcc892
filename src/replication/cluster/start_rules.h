/* Settings that a member's data directory constrains. Its start and `erlmcp validate` both apply
 * these rules. */
#ifndef REPLICATION_CLUSTER_START_RULES_H
#define REPLICATION_CLUSTER_START_RULES_H

#include <string.h>

#include "lib/base/buf.h"
#include "replication/cluster/identity.h"

/* Return whether a node may promise not to vote for that long. Leases rely on a limit that is fixed
 * at bootstrap. */
static inline bool start_allows_promise(const struct identity *id, int64_t promise_max_us)
{
	return id->state == IDENTITY_EMPTY || promise_max_us <= (int64_t)id->promise_max_ms * 1000;
}

/* Return whether a node with the name self may use the data of the member owner. If not, it would
 * impersonate that member, and the reason is appended to ret_reason. */
static inline bool start_allows_name(const char *owner, const char *self, struct buf *ret_reason)
{
	if (strcmp(owner, self) == 0)
		return true;
	buf_printf(ret_reason,
	           "the data belongs to node '%s', but this node is '%s': use the original node "
	           "name or another data directory",
	           owner, self);
	return false;
}

#endif
