/* `erlmcp-admin may-stop`: checks whether a node can be stopped without losing the quorum. Intended
 * for scripts, upgrade hooks and Kubernetes preStop hooks. */
#ifndef CMD_ADMIN_MAY_STOP_H
#define CMD_ADMIN_MAY_STOP_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

struct cli;

/* Run `erlmcp-admin may-stop [NODE] [--wait SECONDS]`. Returns the exit code: 0 if the cluster
 * would keep serving without NODE, 1 if not, and 2 if the local node cannot be queried. */
int may_stop_command(struct cli *c);

/* Like may_stop_command(), with the configuration loaded and a full node name. While it waits, for
 * up to wait_s seconds, it prints each new reason to stderr. */
int may_stop_wait(struct cli *c, const char *node, long wait_s);

/* Whether a node can be stopped without losing the quorum. */
enum may_stop_result {
	MAY_STOP_YES,
	MAY_STOP_NO,
	/* the other voters are all healthy but too few; waiting will not help */
	MAY_STOP_NEVER,
	MAY_STOP_RETRY, /* a remaining voter's heartbeat is late; check again shortly */
};

/* Decide from a `cluster status` JSON document whether node can be stopped without losing the
 * quorum, and append an explanation to reason. Performs no I/O. */
enum may_stop_result may_stop_evaluate(const json_t *status, const char *node, struct buf *reason);

#endif
