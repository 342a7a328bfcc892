/* A temporary single-user cluster for `erlmcp stdio` and `erlmcp serve`. Its nodes listen on free
 * loopback ports, keep their state in a temporary directory, and stop when the process that started
 * them exits for any reason.
 *
 *   erlmcp stdio or serve --liveness pipe--> supervisor --> one or more nodes
 *
 * The pipe carries no data; it closes when the parent exits. The supervisor is a dedicated
 * single-threaded process that starts, restarts and stops the nodes and removes their files. */
#ifndef CMD_ERLMCP_LOCAL_CLUSTER_H
#define CMD_ERLMCP_LOCAL_CLUSTER_H

#include <sys/types.h>

#include "lib/base/address.h"
#include "lib/base/json.h"

struct cli;

enum { LOCAL_NODES_MAX = 9, LOCAL_URL_MAX = 80 };

/* Parameters for local_cluster_start(). */
struct local_cluster_config {
	const char *name;      /* used in node and directory names, e.g. "serve" */
	const char *log_level; /* default, overridden by --log-level */
	unsigned n_nodes;      /* cluster size */
	/* The public endpoint of `erlmcp serve`, on which a single node listens itself. All zero
	 * for `erlmcp stdio`, whose node uses any port on 127.0.0.1. */
	unsigned http_port;
	char http_interface[ADDRESS_TEXT_MAX];
	char url[LOCAL_URL_MAX];
	bool exposed; /* other hosts can connect, so the single-user defaults do not apply */
	/* Contents of the mcp_servers_file file (borrowed), or NULL to use the user's setting. */
	json_t *servers;
};

/* Handle to a temporary loopback cluster and the supervisor process that runs its nodes. */
struct local_cluster {
	pid_t supervisor_pid; /* 0 if the supervisor is not running */
	int liveness_fd;      /* write end of the liveness pipe; closing it stops the cluster */
	bool exposed;         /* from local_cluster_config */
	bool discoverable;    /* erlmcp-admin can find the nodes */
	unsigned n_nodes;
	unsigned http_ports[LOCAL_NODES_MAX]; /* node i listens on 127.0.0.(i + 1) */
	char dir[64];
	char url[LOCAL_URL_MAX]; /* MCP endpoint */
};

/* Start a temporary cluster on loopback addresses: create its directory, load c->config and fork
 * the supervisor, which starts the nodes. *ret must be zeroed. Returns CLI_OK, or another exit code
 * after printing the error to stderr. Must be called before any threads are created. Stop the
 * cluster with local_cluster_stop(). */
int local_cluster_start(struct cli *c, const struct local_cluster_config *config,
                        struct local_cluster *ret);
/* Check, without blocking, whether the cluster has exited. If so, reap the supervisor, store its
 * exit code in *ret_code and return true. A multi-node cluster exits when a node exits with an
 * error; nodes that are killed or stopped are restarted. */
bool local_cluster_poll_exit(struct local_cluster *cluster, int *ret_code);
/* Stop the cluster and block until its processes have exited and its directory is removed. Does
 * nothing if it is not running. */
void local_cluster_stop(struct local_cluster *cluster);
/* Return the process ID of the node with the given zero-based index, or 0 if it is not running. */
pid_t local_cluster_node_pid(const struct local_cluster *cluster, unsigned index);

#endif
