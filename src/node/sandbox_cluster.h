/* Tells the supervisors of sandboxed upstreams which addresses and ports belong to the cluster. */
#ifndef NODE_SANDBOX_CLUSTER_H
#define NODE_SANDBOX_CLUSTER_H

#include <stdint.h>

struct node;

/* Create the file of upstream/sandbox/cluster_file.h with this node's ports, and from now on
 * reserve each port of this host to which the process connects. Returns its descriptor, or -1. */
int sandbox_cluster_open(struct node *n);
/* Close the file, if there is one. */
void sandbox_cluster_close(struct node *n);
/* Write the current addresses of the other members to the file, at most every 50 ms. now_us is
 * monotonic. */
void sandbox_cluster_tick(struct node *n, int64_t now_us);

#endif
