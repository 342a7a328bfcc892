#include "node_fixture.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "testing.h"

enum { TERM = 5, CLUSTER = 77 };

static void name_of(char peer, char *ret)
{
	(void)snprintf(ret, NODE_NAME_MAX, "erlmcp@%c", peer);
}

static uint64_t id_of(char peer)
{
	return (uint64_t)(peer - 'a') + 1;
}

/* Fill in the fields common to all events and pass the event to the cluster module. */
static void step(struct one_room *r, char peer, struct cluster_event ev)
{
	char name[NODE_NAME_MAX];

	name_of(peer, name);
	ev.now_us = r->now_us;
	ev.raft = &r->view;
	ev.peer = name;
	ev.random = 1234;
	cluster_step(r->c, &ev, &r->actions);
}

void room_open(struct one_room *r, size_t n, unsigned quorum_size, bool leads)
{
	struct cluster_config config = {
	    .self = "erlmcp@a",
	    .n_expected = n,
	    .quorum_size = quorum_size,
	    .heartbeat_interval_us = 25000,
	    .detection_us = 250000,
	    .shutdown_delay_us = 10000000,
	    .lease_guard_us = 10000,
	    .promise_max_us = 300000,
	};
	struct identity id = {
	    .state = IDENTITY_FOUNDER,
	    .cluster_id = CLUSTER,
	    .raft_id = 1,
	    .boot = 1,
	    .promise_max_ms = 300,
	};
	struct fault fault;

	memset(r, 0, sizeof *r);
	r->now_us = ROOM_START_US;
	r->run = 1;
	r->view = (struct raft_view){
	    .started = true,
	    .role = leads ? ROLE_LEADER : ROLE_FOLLOWER,
	    .self_id = 1,
	    .leader_id = leads ? 1 : 2,
	    .term = TERM,
	    .commit = 10,
	    .last_stored = 10,
	    .last_applied = 10,
	    .term_committed = leads,
	    .promise_us = leads ? 0 : 200000,
	    .n_voters = n,
	    .n_members = n,
	};
	for (size_t i = 0; i < n; i++) {
		char peer = (char)('a' + (char)i);

		name_of(peer, config.expected[i]);
		name_of(peer, r->view.members[i].name);
		r->view.members[i].id = id_of(peer);
		r->view.members[i].voter = true;
	}
	if (cluster_new(&config, &id, r->now_us, &fault, &r->c) != ST_OK)
		fail_msg("%s", fault.what);
	for (size_t i = 1; i < n; i++)
		room_link(r, CLUSTER_LINK_UP, (char)('a' + (char)i), 1);
}

void room_link(struct one_room *r, enum cluster_event_type type, char peer, uint64_t epoch)
{
	step(r, peer, (struct cluster_event){.type = type, .epoch = epoch});
}

void room_link_life(struct one_room *r, char peer, uint64_t epoch, const struct link_ends *ends)
{
	step(r, peer,
	     (struct cluster_event){.type = CLUSTER_LINK_LIFE, .epoch = epoch, .ends = *ends});
}

void room_close(struct one_room *r)
{
	cluster_free(r->c);
}

void room_tick(struct one_room *r)
{
	step(r, 'a', (struct cluster_event){.type = CLUSTER_TICK});
}

struct wire_heartbeat room_heartbeat(const struct one_room *r, char peer)
{
	struct wire_heartbeat heartbeat;
	char name[NODE_NAME_MAX];

	memset(&heartbeat, 0, sizeof heartbeat);
	heartbeat.state = CLUSTER_SERVING;
	heartbeat.sent_us = 1;
	heartbeat.echo_us = r->now_us;
	heartbeat.started = true;
	heartbeat.role = r->view.leader_id == id_of(peer) ? ROLE_LEADER : ROLE_FOLLOWER;
	heartbeat.term = TERM;
	heartbeat.leader_id = r->view.leader_id;
	heartbeat.commit = 10;
	heartbeat.applied = 10;
	heartbeat.last_stored = 10;
	heartbeat.n = 2;
	name_of(peer, name);
	heartbeat.names[0] = wire_name_hash(name);
	heartbeat.names[1] = wire_name_hash("erlmcp@a");
	heartbeat.rows[0].version = 1;
	heartbeat.rows[0].edges[1].up = true; /* the peer receives this node's heartbeats */
	heartbeat.rows[1].age_ms = WIRE_AGE_UNKNOWN;
	return heartbeat;
}

void room_message(struct one_room *r, char peer, uint64_t epoch, enum wire_type type,
                  const struct buf *body)
{
	const struct wire_head head = {
	    .type = type,
	    .cluster_id = CLUSTER,
	    .raft_id = id_of(peer),
	    .boot = 1,
	    .run = r->run,
	    .identity = IDENTITY_FOUNDER,
	};
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_head(&b, &head);
	buf_bytes(&b, body->base, body->len);
	assert(buf_status(&b) == ST_OK);
	step(r, peer,
	     (struct cluster_event){
	         .type = CLUSTER_MESSAGE, .epoch = epoch, .bytes = b.base, .len = b.len});
	buf_close(&b);
}

void room_say(struct one_room *r, char peer, uint64_t epoch, const struct wire_heartbeat *heartbeat)
{
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_heartbeat(&b, heartbeat);
	room_message(r, peer, epoch, WIRE_HEARTBEAT, &b);
	buf_close(&b);
}

const struct cluster_action *room_action(const struct one_room *r, enum cluster_action_type type,
                                         size_t nth)
{
	for (size_t i = 0; i < r->actions.n; i++) {
		if (r->actions.items[i].type == type && nth-- == 0)
			return &r->actions.items[i];
	}
	return NULL;
}

struct wire_heartbeat room_sent(const struct one_room *r, char peer)
{
	const struct cluster_action *a;
	struct wire_heartbeat heartbeat;

	for (size_t i = 0; (a = room_action(r, CLUSTER_SEND, i)) != NULL; i++) {
		struct cursor c = cursor_of(a->bytes, a->len);
		struct wire_head head;

		if (a->peer[strlen("erlmcp@")] == peer && wire_get_head(&c, &head) == ST_OK &&
		    head.type == WIRE_HEARTBEAT && wire_get_heartbeat(&c, &heartbeat) == ST_OK)
			return heartbeat;
	}
	fail_msg("no beat was sent to %c", peer);
	return heartbeat;
}
