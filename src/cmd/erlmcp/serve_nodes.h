/* `erlmcp serve --nodes N`: a cluster on this machine behind one URL, for those who want to see a
 * node die. */
#ifndef CMD_ERLMCP_SERVE_NODES_H
#define CMD_ERLMCP_SERVE_NODES_H

struct own_node;

/* Balance between these nodes until somebody ends it, or they end by themselves; welcome is called
 * when clients may connect. Returns the exit code; the nodes are gone. */
int serve_nodes(struct own_node *n, unsigned port, void (*welcome)(const char *url));

#endif
