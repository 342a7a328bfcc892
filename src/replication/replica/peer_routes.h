/* Chooses how to reach each other node process: directly, or through the leader. Performs no I/O.
 *
 * The leader sends every member a directory of the processes that it is connected to. A member
 * uses it for the processes that it cannot reach itself, including those it has never heard from.
 * A process in the directory counts as alive, so a partial partition does not move its calls.
 *
 * A directory has the u64 term and, for each member, the u64 Raft ID, the u64 process ID, a u8
 * liveness (0 alive, 1 suspect, 2 dead) and a u8 that is 1 if the member serves clients. */
#ifndef REPLICATION_REPLICA_PEER_ROUTES_H
#define REPLICATION_REPLICA_PEER_ROUTES_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"
#include "replication/cluster/peers.h"

/* The path to one node process. */
struct peer_route {
	uint64_t process;
	uint64_t
	    next_hop; /* Raft ID of the member to send to: the process's own, or the leader's */
	bool relayed;
	bool serving; /* cluster_peer.serving is set, and it can write its log */
};

/* The processes that a leader is connected to. `connected` is set in every entry. */
struct peer_directory {
	uint64_t term;
	size_t n;
	struct cluster_peer peers[MEMBERS_MAX];
};

/* A process that is, or recently was, reachable only through the leader. */
struct relayed_process {
	uint64_t raft_id;
	uint64_t process;           /* 0 if the entry is unused */
	enum run_liveness liveness; /* as reported by the leader; at best RUN_SUSPECT if stale */
	int64_t seen_us;            /* when the leader last vouched for it */
};

/* One node's routing state. Zero-initialize it. */
struct peer_routes {
	uint64_t directory_sender; /* Raft ID of the member that sent the directory, or 0 */
	struct peer_directory directory;
	struct relayed_process relayed[MEMBERS_MAX];
	size_t n;
	struct peer_route routes[MEMBERS_MAX]; /* result of peer_routes_update() */
};

/* What a node knows first-hand when it updates its routes. */
struct peer_view {
	uint64_t self_id;   /* this node's Raft ID */
	uint64_t leader_id; /* 0 if no leader is known */
	size_t n;
	struct cluster_peer peers[MEMBERS_MAX]; /* from cluster_peers() */
};

/* Append to b the directory of a leader with the given view. Check buf_status() for errors. */
void peer_directory_encode(const struct peer_view *view, uint64_t term, struct buf *b);

/* Store a directory received from the member with Raft ID sender, unless one from a later term is
 * stored. Returns ST_OK, or ST_MALFORMED and changes nothing. */
CHECKED enum status peer_routes_receive(struct peer_routes *r, uint64_t sender,
                                        struct bytes_view directory);

/* Recompute r->routes and r->n. now_us is monotonic time. */
void peer_routes_update(struct peer_routes *r, const struct peer_view *view, int64_t now_us);

/* Return the liveness of a process according to the leader, as of the last update. A process whose
 * relay was lost is RUN_SUSPECT for PROCESS_TIMEOUT_US, so that it survives a leader change.
 * Returns RUN_DEAD for a process that is not relayed. */
enum run_liveness peer_routes_relayed_liveness(const struct peer_routes *r, uint64_t process);

#endif
