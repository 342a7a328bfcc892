/* One cluster module alone, with its peers and its Raft played by hand: for arithmetic that a
 * whole simulated cluster would blur. The room is a founder, erlmcp@a with raft id 1; b, c, ...
 * have 2, 3, ... Time starts at one second. */
#ifndef UNIT_CLUSTER_NODE_FIXTURE_H
#define UNIT_CLUSTER_NODE_FIXTURE_H

#include "cluster/cluster.h"
#include "cluster/wire.h"

enum { ROOM_START_US = 1000000 };

struct one_room {
	struct cluster *c;
	struct raft_view view; /* changed freely by the test */
	int64_t now_us;
	uint64_t run;                   /* process of every peer, as they say */
	struct cluster_actions actions; /* of the last step */
};

/* n voters; leads: this node leads term 5, else b does. All links are up, nothing was heard. */
void room_open(struct one_room *r, size_t n, unsigned quorum_size, bool leads);
void room_close(struct one_room *r);

void room_tick(struct one_room *r);
/* A plausible heartbeat of peer ('b', ...): a follower of this node, or the leader b, in term 5. */
struct wire_heartbeat room_heartbeat(const struct one_room *r, char peer);
/* Deliver it over the link of this epoch (1 is the present one). */
void room_say(struct one_room *r, char peer, uint64_t epoch,
              const struct wire_heartbeat *heartbeat);
/* Any message, over that link. */
void room_message(struct one_room *r, char peer, uint64_t epoch, enum wire_type type,
                  const struct buf *body);
/* What becomes of a link; a life line beside it, between these ends. */
void room_link_life(struct one_room *r, char peer, uint64_t epoch, const struct link_ends *ends);
void room_link(struct one_room *r, enum cluster_event_type type, char peer, uint64_t epoch);
/* The n-th action of this type in the last step; NULL: fewer. */
const struct cluster_action *room_action(const struct one_room *r, enum cluster_action_type type,
                                         size_t nth);
/* The heartbeat sent to peer in the last step. Fails the test when there is none. */
struct wire_heartbeat room_sent(const struct one_room *r, char peer);

#endif
