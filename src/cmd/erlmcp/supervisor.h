/* The process that starts, restarts and stops the nodes of a local cluster (see
 * local_cluster.h). */
#ifndef CMD_ERLMCP_SUPERVISOR_H
#define CMD_ERLMCP_SUPERVISOR_H

struct cli;
struct local_cluster;

/* Start the cluster's nodes and supervise them until the cluster exits or the parent closes the
 * write end of the liveness_fd pipe. Stops any remaining nodes and returns the cluster's exit code.
 * c must hold the loaded configuration of the first node. */
int supervisor_run(struct cli *c, const struct local_cluster *cluster, int liveness_fd);

#endif
