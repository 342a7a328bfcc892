/* Tests for link epochs: delayed events from an earlier connection are ignored. */
#include <string.h>

#include "node_fixture.h"
#include "testing.h"

static void deliver_link_event(struct node_fixture *r, enum cluster_event_type type, uint64_t epoch)
{
	const struct cluster_event ev = {.type = type,
	                                 .now_us = r->now_us,
	                                 .raft = &r->view,
	                                 .peer = "erlmcp@b",
	                                 .epoch = epoch,
	                                 .random = 1};

	cluster_step(r->c, &ev, &r->actions);
}

static bool any_peer_reachable(const struct node_fixture *r)
{
	struct cluster_status status;

	cluster_status(r->c, &r->view, r->now_us, &status);
	for (size_t i = 0; i < status.n_members; i++) {
		if (!status.members[i].self && status.members[i].reachable)
			return true;
	}
	return false;
}

TEST(message_from_old_link_is_ignored)
{
	struct node_fixture r;
	struct wire_heartbeat heartbeat;

	fixture_open(&r, 3, 3, true);
	deliver_link_event(&r, CLUSTER_LINK_UP, 2);
	r.now_us += 1000;
	heartbeat = fixture_make_heartbeat(&r, 'b');
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_false(any_peer_reachable(&r));
	fixture_recv_heartbeat(&r, 'b', 2, &heartbeat);
	assert_true(any_peer_reachable(&r));
	fixture_close(&r);
}

TEST(old_link_close_does_not_close_new_link)
{
	struct node_fixture r;

	fixture_open(&r, 3, 3, true);
	deliver_link_event(&r, CLUSTER_LINK_UP, 2);
	deliver_link_event(&r, CLUSTER_LINK_DOWN, 1);
	r.now_us += 1000000;
	fixture_tick(&r);
	(void)fixture_sent_heartbeat(&r, 'b'); /* asserts that heartbeats are still sent to b */
	deliver_link_event(&r, CLUSTER_LINK_DOWN, 2);
	r.now_us += 1000000;
	fixture_tick(&r);
	for (size_t i = 0; i < r.actions.n; i++)
		assert_false(r.actions.items[i].type == CLUSTER_SEND &&
		             strcmp(r.actions.items[i].peer, "erlmcp@b") == 0);
	fixture_close(&r);
}
