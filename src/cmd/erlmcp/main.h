/* The erlmcp subcommands that start and stop nodes. */
#ifndef CMD_ERLMCP_MAIN_H
#define CMD_ERLMCP_MAIN_H

struct cli;

/* Run a node in this process using the already loaded c->config. Blocks until the node stops and
 * returns its exit code. If detached is true, the node logs to a file instead of stdout. */
int run_node(struct cli *c, bool detached);

/* `erlmcp foreground`: run a node in this process, logging to stdout. Returns the exit code. */
int run_foreground(struct cli *c);

/* `erlmcp start`: start a node in the background and wait until it responds. Returns the exit
 * code. */
int run_start(struct cli *c);

/* `erlmcp stop`: stop the node and wait for it to exit. Returns the command's exit code. */
int run_stop(struct cli *c);

/* `erlmcp restart`: stop the node if it is running, then start it in the background with the
 * options of its previous start. Returns the exit code. */
int run_restart(struct cli *c);

/* `erlmcp stdio`: connect the MCP client on stdin and stdout to the cluster given by --connect, or
 * to a temporary local node. Returns the exit code. */
int run_stdio(struct cli *c);

/* `erlmcp serve`: expose MCP servers at one local URL, using a temporary cluster, until
 * interrupted. Returns the exit code. */
int run_serve(struct cli *c);

#endif
