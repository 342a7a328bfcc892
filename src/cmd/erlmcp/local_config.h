/* Assigns ports, names and directories to the nodes of a local cluster (see local_cluster.h). */
#ifndef CMD_ERLMCP_LOCAL_CONFIG_H
#define CMD_ERLMCP_LOCAL_CONFIG_H

struct cli;
struct local_cluster;
struct local_cluster_config;

/* Reserve a TCP port on 127.0.0.<host> for this process and its children to listen on. requested is
 * the port to reserve, or 0 for any free port. Returns the port, or 0 on failure. */
unsigned local_reserve_port(unsigned host, unsigned requested);

/* Reserve the cluster's ports, set a random ERLANG_COOKIE and add the first node's command-line
 * options to c. These override any settings intended for a regular node. Returns false on failure.
 * Uses static storage, so a process can configure only one local cluster. */
bool local_config_init(struct cli *c, const struct local_cluster_config *config,
                       struct local_cluster *cluster);
/* Update the options added by local_config_init() in place, so that they configure the node with
 * the given zero-based index. */
void local_config_select_node(const struct local_cluster *cluster, unsigned index);

#endif
