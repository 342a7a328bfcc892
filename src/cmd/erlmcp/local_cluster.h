/* Nodes for this user alone: they listen on free loopback ports only, keep their state in a
 * temporary directory, and end with the process that started them, whatever becomes of that.
 *
 *   erlmcp stdio, serve --pipe, which only tells its end--> guard --> node, or several
 *
 * The guard has no threads and nothing else to do: it starts them, again too, ends them, and
 * removes what they leave. */
#ifndef CMD_ERLMCP_LOCAL_CLUSTER_H
#define CMD_ERLMCP_LOCAL_CLUSTER_H

#include <stdbool.h>
#include <sys/types.h>

#include <jansson.h>

struct cli;

enum { OWN_NODES_MAX = 9 };

struct own_node_config {
	const char *name;      /* of its kind, in the names of nodes and directory */
	const char *log_level; /* unless the user names one */
	unsigned nodes;        /* one cluster of so many */
	unsigned port;         /* of a single one for clients, if nobody has it; 0: any */
	json_t *servers;       /* content of mcp_config; borrowed; NULL: as the user says */
	const char *state;     /* default "state" of upstreams; borrowed; NULL: "session" */
};

struct own_node {
	pid_t guard;       /* 0: there is none */
	int life;          /* our end of the pipe */
	const char *state; /* from own_node_config */
	unsigned nodes;
	unsigned ports[OWN_NODES_MAX]; /* of HTTP, at 127.0.0.1, 127.0.0.2 and so on */
	char dir[64];
	char url[64]; /* of the first one's MCP endpoint */
};

/* Start it as the configuration says. An exit code: what failed was told on standard error. To be
 * called before there are threads. */
int own_node_start(struct cli *c, const struct own_node_config *config, struct own_node *ret);
/* True: it ended by itself, and its exit code is there. Of several: all ended, since one could not
 * go on; who is killed or stopped starts again. */
bool own_node_ended(struct own_node *n, int *ret_code);
/* End it, and wait until nothing of it is left. */
void own_node_stop(struct own_node *n);
/* The process of the node with this number, from 0; 0: it does not run now. */
pid_t own_node_process(const struct own_node *n, unsigned number);

#endif
