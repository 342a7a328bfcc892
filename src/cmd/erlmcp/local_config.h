/* Assigns ports, names and directories to the nodes of a local cluster (see local_cluster.h). */
#ifndef CMD_ERLMCP_LOCAL_CONFIG_H
#define CMD_ERLMCP_LOCAL_CONFIG_H

#include <stdbool.h>

struct cli;
struct own_node;
struct own_node_config;

/* Reserve a TCP port on 127.0.0.<host> for this process and its children to listen on. requested is
 * the port to reserve, or 0 for any free port. Returns the port, or 0 on failure. */
unsigned own_port(unsigned host, unsigned wanted);

/* Reserve the cluster's ports, set a random ERLANG_COOKIE and add the first node's command-line
 * options to c. These override any settings intended for a regular node. Returns false on failure.
 * Uses static storage, so a process can configure only one local cluster. */
bool own_settings_make(struct cli *c, const struct own_node_config *config, struct own_node *n);
/* Update the options added by local_config_init() in place, so that they configure the node with
 * the given zero-based index. */
void own_settings_turn(const struct own_node *n, unsigned number);

#endif
