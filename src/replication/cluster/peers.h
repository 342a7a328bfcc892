/* The other members' processes as seen by this node, for routing messages to them. */
#ifndef REPLICATION_CLUSTER_PEERS_H
#define REPLICATION_CLUSTER_PEERS_H

#include <stddef.h>
#include <stdint.h>

#include "replication/cluster/cluster.h"

/* The latest process of another member from which this node has received a message. */
struct cluster_peer {
	uint64_t raft_id;
	uint64_t process; /* its cluster_run_id() */
	enum run_liveness liveness;
	bool connected; /* a link is up and heartbeats flow in both directions */
	bool serving;   /* it serves clients, or did until a change of leader a moment ago */
	bool exited;    /* its host reported that the process exited */
};

/* Fill ret with the voters and standbys of the latest Raft configuration that have identified
 * themselves, except this node, and return their number. now_us is monotonic time. */
size_t cluster_peers(const struct cluster *c, const struct raft_view *raft, int64_t now_us,
                     struct cluster_peer ret[MEMBERS_MAX]);

#endif
