/* erlmcp-admin may-stop: may this node be stopped now? For scripts, upgrade hooks and Kubernetes'
 * preStop. */
#ifndef CMD_ADMIN_MAY_STOP_H
#define CMD_ADMIN_MAY_STOP_H

#include <jansson.h>

#include "base/buf.h"

struct cli;

#define MAY_STOP_FLAGS "--wait"

/* may-stop [NODE] [--wait SECONDS]: 0 yes, 1 no, 2 nobody can be asked */
int may_stop(struct cli *c, int argc, char **argv);

enum may_stop_verdict {
	MAY_STOP_YES,
	MAY_STOP_NO,
	MAY_STOP_NEVER, /* all others are sound, and too few: waiting changes nothing */
	MAY_STOP_SOON,  /* somebody who is needed was not heard for a moment: ask again */
};

/* By a node's status: pure. The reason is appended. */
enum may_stop_verdict may_stop_judge(const json_t *status, const char *node, struct buf *why);

#endif
