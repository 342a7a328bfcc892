/* Raises an alarm for a path MTU black hole between this node and a member.
 *
 * If a tunnel silently drops packets that exceed its MTU, members connect, stall on the first large
 * message, time out and reconnect. */
#ifndef NODE_WATCH_PATH_WATCH_H
#define NODE_WATCH_PATH_WATCH_H

#include <stddef.h>
#include <stdint.h>

#include "replication/cluster/limits.h"

struct node;

/* Per-peer count of connections that lost large packets, used to detect MTU black holes. */
struct path_watch {
	size_t n;
	struct {
		char peer[NODE_NAME_MAX];
		int64_t seen_us; /* time of the latest loss */
		unsigned losses; /* losses since the last quiet period */
	} peers[MEMBERS_MAX];
};

/* Record that a connection to peer lost packets of the given size while small ones got through. The
 * second occurrence raises ALARM_MTU. Callback for struct net_ops; arg is the node. */
void path_watch_on_loss(void *arg, const char *peer, unsigned bytes);
/* Clear the MTU alarm of each peer that has lost no large packets for a minute. Call once per
 * second with the monotonic time. */
void path_watch_poll(struct node *n, int64_t now_us);

#endif
