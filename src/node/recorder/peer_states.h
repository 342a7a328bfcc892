/* Writes the states that peers report to the flight recorder, so that the cluster timeline covers a
 * peer even if it can no longer be queried. */
#ifndef NODE_RECORDER_PEER_STATES_H
#define NODE_RECORDER_PEER_STATES_H

#include <stddef.h>
#include <stdint.h>

#include "replication/cluster/cluster.h"

/* Minimum interval between checks for changes in the peers' cluster states. */
enum { PEER_STATES_POLL_US = 100000 };

/* The cluster state last written to the flight recorder for each peer. */
struct peer_states {
	int64_t polled_us;
	size_t n;
	struct peer_state {
		char name[NODE_NAME_MAX];
		enum cluster_state state;
	} peers[MEMBERS_MAX];
};

struct node;

/* Write a flight recorder event for each reachable peer whose state has changed, and check commit
 * progress. Call after each event loop iteration; it runs at most once per PEER_STATES_POLL_US. */
void node_record_peer_states(struct node *n, int64_t now_us);

#endif
