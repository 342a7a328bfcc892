/* Test fixture for a single cluster module. The test supplies the peer messages and the Raft state,
 * so it can check exact values that a full simulation would obscure.
 *
 * The node under test is the initial member erlmcp@a, with Raft ID 1. Peers 'b', 'c' and so on have
 * the IDs 2, 3 and so on. Time starts at one second. */
#ifndef UNIT_CLUSTER_NODE_FIXTURE_H
#define UNIT_CLUSTER_NODE_FIXTURE_H

#include "replication/cluster/cluster.h"
#include "replication/cluster/wire.h"

enum { FIXTURE_START_US = 1000000 };

/* Appended to all node names. Empty unless a test sets it before fixture_open(). */
extern const char *fixture_domain;

/* A single cluster module under test, with its inputs and latest output. */
struct node_fixture {
	struct cluster *c;
	struct raft_view view; /* Raft state; the test may modify it */
	int64_t now_us;
	uint64_t run_id;                /* process run ID sent in all peer messages */
	uint64_t peer_restarts;         /* added to the boot counter in all peer messages */
	struct cluster_actions actions; /* output of the last step */
};

/* Create the node under test as one of n voters. The leader of term 5 is this node if is_leader is
 * set, and peer 'b' otherwise. All links are up, but no heartbeat has been received. */
void fixture_open(struct node_fixture *f, size_t n, unsigned quorum_size, bool is_leader);

/* Free the cluster module under test. */
void fixture_close(struct node_fixture *f);

/* Deliver a timer tick at the fixture's current time, without advancing the clock. */
void fixture_tick(struct node_fixture *f);
/* Build a valid term 5 heartbeat from peer ('b', 'c' and so on). The peer's role follows from the
 * leader in the fixture's Raft state. */
struct wire_heartbeat fixture_make_heartbeat(const struct node_fixture *f, char peer);
/* Deliver a heartbeat from peer over the link with the given epoch. The initial links have epoch
 * 1. */
void fixture_recv_heartbeat(struct node_fixture *f, char peer, uint64_t epoch,
                            const struct wire_heartbeat *heartbeat);
/* Deliver a cluster message from peer over the link with the given epoch. A valid header is
 * prepended to body. */
void fixture_recv_message(struct node_fixture *f, char peer, uint64_t epoch, enum wire_type type,
                          const struct buf *body);
/* Notify the node that its link to peer has a liveness connection with the given endpoints. */
void fixture_liveness_up(struct node_fixture *f, char peer, uint64_t epoch,
                         const struct link_endpoints *ends);

/* Deliver a link event, such as CLUSTER_LINK_UP, for the link to peer with the given epoch. */
void fixture_link_event(struct node_fixture *f, enum cluster_event_type type, char peer,
                        uint64_t epoch);
/* Return the nth action (counted from 0) of the given type that the last step produced, or NULL if
 * there is none. */
const struct cluster_action *fixture_action(const struct node_fixture *f,
                                            enum cluster_action_type type, size_t nth);
/* Return the heartbeat sent to peer in the last step. Fails the test if none was sent. */
struct wire_heartbeat fixture_sent_heartbeat(const struct node_fixture *f, char peer);

#endif
