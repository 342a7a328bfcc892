/* How nodes for this user alone are configured: their ports, names and places. */
#ifndef CMD_ERLMCP_LOCAL_CONFIG_H
#define CMD_ERLMCP_LOCAL_CONFIG_H

#include <stdbool.h>

struct cli;
struct own_node;
struct own_node_config;

/* A port of 127.0.0.host that nobody has; wanted: this one, or 0. It is kept for this process and
 * those that it starts, who may listen there. 0: there is none. */
unsigned own_port(unsigned host, unsigned wanted);

/* Find ports, and add options to c that are stronger than what is meant for another node: those of
 * the first one. There are such nodes once in a process. */
bool own_settings_make(struct cli *c, const struct own_node_config *config, struct own_node *n);
/* The options are now those of the node with this number, from 0. */
void own_settings_turn(const struct own_node *n, unsigned number);

#endif
