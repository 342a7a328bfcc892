/* The process that starts nodes for this user alone, and ends them: see local_cluster.h. */
#ifndef CMD_ERLMCP_SUPERVISOR_H
#define CMD_ERLMCP_SUPERVISOR_H

struct cli;
struct own_node;

/* Until they have ended, or nobody holds the other end of the pipe any more. Returns their exit
 * code. c is loaded for the first node. */
int own_guard_run(struct cli *c, const struct own_node *n, int life);

#endif
