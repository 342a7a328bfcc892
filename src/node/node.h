/* Entry point of the node process, run by `erlmcp foreground`. */
#ifndef NODE_NODE_H
#define NODE_NODE_H

struct node_config;
struct log;

/* Exit codes of the node process, which tell a supervisor why it stopped. */
enum node_exit {
	EXIT_STOPPED = 0,   /* stopped on request: init:stop/0, `erlmcp stop` or SIGTERM */
	EXIT_START = 70,    /* startup failed; the cause is in the log */
	EXIT_DISK = 74,     /* a write or sync failed, or data on disk is corrupt */
	EXIT_MINORITY = 76, /* shut down in a minority partition (FORCE_SHUTDOWN=true) */
	EXIT_REMOVED = 77,  /* removed from the cluster or rejected by it */
	EXIT_CONFIG = 78,   /* a file that the settings refer to is invalid */
};

/* Start a node and run its event loop until it stops. Returns the process exit code (enum
 * node_exit). config and log must remain valid until it returns. Unless http_required is true, the
 * node runs without HTTP if its port is in use. */
int node_main(const struct node_config *config, bool http_required, struct log *log);

#endif
