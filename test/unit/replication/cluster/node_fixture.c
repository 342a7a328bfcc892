#include "node_fixture.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "testing.h"

enum { TERM = 5, CLUSTER = 77 };

const char *fixture_domain = "";

static void format_peer_name(char peer, char *ret)
{
	(void)snprintf(ret, NODE_NAME_MAX, "erlmcp@%c%s", peer, fixture_domain);
}

static uint64_t peer_raft_id(char peer)
{
	return (uint64_t)(peer - 'a') + 1;
}

/* Fill in the fields common to all events and pass the event to the cluster module. */
static void deliver_event(struct node_fixture *f, char peer, struct cluster_event ev)
{
	char name[NODE_NAME_MAX];

	format_peer_name(peer, name);
	ev.now_us = f->now_us;
	ev.raft = &f->view;
	ev.peer = name;
	ev.random = 1234;
	cluster_step(f->c, &ev, &f->actions);
}

void fixture_open(struct node_fixture *f, size_t n, unsigned quorum_size, bool is_leader)
{
	struct cluster_config config = {
	    .n_expected = n,
	    .quorum_size = quorum_size,
	    .heartbeat_interval_us = 25000,
	    .detection_us = 250000,
	    .shutdown_delay_us = 10000000,
	    .lease_guard_us = 10000,
	    .promise_max_us = 300000,
	};
	struct identity id = {
	    .state = IDENTITY_BOOTSTRAPPED,
	    .cluster_id = CLUSTER,
	    .raft_id = 1,
	    .boot = 1,
	    .promise_max_ms = 300,
	};
	struct parse_error fault;

	format_peer_name('a', config.self);
	memset(f, 0, sizeof *f);
	f->now_us = FIXTURE_START_US;
	f->run_id = 1;
	f->view = (struct raft_view){
	    .started = true,
	    .role = is_leader ? ROLE_LEADER : ROLE_FOLLOWER,
	    .self_id = 1,
	    .leader_id = is_leader ? 1 : 2,
	    .term = TERM,
	    .commit = 10,
	    .last_stored = 10,
	    .last_applied = 10,
	    .term_committed = is_leader,
	    .promise_us = is_leader ? 0 : 200000,
	    .n_voters = n,
	    .n_members = n,
	};
	for (size_t i = 0; i < n; i++) {
		char peer = (char)('a' + (char)i);

		format_peer_name(peer, config.expected[i]);
		format_peer_name(peer, f->view.members[i].name);
		f->view.members[i].id = peer_raft_id(peer);
		f->view.members[i].voter = true;
	}
	if (cluster_new(&config, &id, f->now_us, &fault, &f->c) != ST_OK)
		fail_msg("%s", fault.reason);
	for (size_t i = 1; i < n; i++)
		fixture_link_event(f, CLUSTER_LINK_UP, (char)('a' + (char)i), 1);
}

void fixture_link_event(struct node_fixture *f, enum cluster_event_type type, char peer,
                        uint64_t epoch)
{
	deliver_event(f, peer, (struct cluster_event){.type = type, .epoch = epoch});
}

void fixture_liveness_up(struct node_fixture *f, char peer, uint64_t epoch,
                         const struct link_endpoints *ends)
{
	deliver_event(
	    f, peer,
	    (struct cluster_event){.type = CLUSTER_LIVENESS_UP, .epoch = epoch, .ends = *ends});
}

void fixture_close(struct node_fixture *f)
{
	cluster_free(f->c);
}

void fixture_tick(struct node_fixture *f)
{
	deliver_event(f, 'a', (struct cluster_event){.type = CLUSTER_TICK});
}

struct wire_heartbeat fixture_make_heartbeat(const struct node_fixture *f, char peer)
{
	struct wire_heartbeat heartbeat;
	char name[NODE_NAME_MAX];

	memset(&heartbeat, 0, sizeof heartbeat);
	heartbeat.state = CLUSTER_SERVING;
	heartbeat.sent_us = 1;
	heartbeat.echo_us = f->now_us;
	heartbeat.started = true;
	heartbeat.role = f->view.leader_id == peer_raft_id(peer) ? ROLE_LEADER : ROLE_FOLLOWER;
	heartbeat.term = TERM;
	heartbeat.leader_id = f->view.leader_id;
	heartbeat.commit = 10;
	heartbeat.applied = 10;
	heartbeat.last_stored = 10;
	heartbeat.n = 2;
	format_peer_name(peer, name);
	heartbeat.name_hashes[0] = wire_name_hash(name);
	format_peer_name('a', name);
	heartbeat.name_hashes[1] = wire_name_hash(name);
	heartbeat.rows[0].version = 1;
	heartbeat.rows[0].edges[1].up = true; /* the peer receives this node's heartbeats */
	heartbeat.rows[1].age_ms = WIRE_AGE_UNKNOWN;
	return heartbeat;
}

void fixture_recv_message(struct node_fixture *f, char peer, uint64_t epoch, enum wire_type type,
                          const struct buf *body)
{
	const struct wire_header head = {
	    .type = type,
	    .cluster_id = CLUSTER,
	    .raft_id = peer_raft_id(peer),
	    .boot_count = 1 + f->peer_restarts,
	    .run_id = f->run_id,
	    .identity = IDENTITY_BOOTSTRAPPED,
	};
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_header(&b, &head);
	buf_bytes(&b, body->base, body->len);
	assert(buf_status(&b) == ST_OK);
	deliver_event(f, peer,
	              (struct cluster_event){
	                  .type = CLUSTER_MESSAGE, .epoch = epoch, .bytes = b.base, .len = b.len});
	buf_close(&b);
}

void fixture_recv_heartbeat(struct node_fixture *f, char peer, uint64_t epoch,
                            const struct wire_heartbeat *heartbeat)
{
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_heartbeat(&b, heartbeat);
	fixture_recv_message(f, peer, epoch, WIRE_HEARTBEAT, &b);
	buf_close(&b);
}

const struct cluster_action *fixture_action(const struct node_fixture *f,
                                            enum cluster_action_type type, size_t nth)
{
	for (size_t i = 0; i < f->actions.n; i++) {
		if (f->actions.items[i].type == type && nth-- == 0)
			return &f->actions.items[i];
	}
	return NULL;
}

struct wire_heartbeat fixture_sent_heartbeat(const struct node_fixture *f, char peer)
{
	const struct cluster_action *a;
	struct wire_heartbeat heartbeat;

	for (size_t i = 0; (a = fixture_action(f, CLUSTER_SEND, i)) != NULL; i++) {
		struct cursor c = cursor_of(a->bytes, a->len);
		struct wire_header head;

		if (a->peer[strlen("erlmcp@")] == peer && wire_get_header(&c, &head) == ST_OK &&
		    head.type == WIRE_HEARTBEAT && wire_get_heartbeat(&c, &heartbeat) == ST_OK)
			return heartbeat;
	}
	fail_msg("no heartbeat was sent to %c", peer);
	return heartbeat;
}
