/* Tests for which events prove that a peer process has exited. The node under test is a, its leader
 * is b, and c is another follower. */
#include "replication/cluster/crash_detector.h"

#include <string.h>

#include "node_fixture.h"
#include "testing.h"

enum { LEADER_ID = 2, TERM = 5 };

/* Endpoints of the liveness connection to b, as seen by this node and by b. */
static const struct link_endpoints local_endpoints = {0x10001, 0x20002};
static const struct wire_endpoints peer_endpoints = {0x20002, 0x10001};

static void deliver_endpoints(struct node_fixture *r, const struct wire_endpoints *endpoints)
{
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_endpoints(&b, endpoints);
	fixture_recv_message(r, 'b', 2, WIRE_ENDPOINTS, &b);
	buf_close(&b);
}

static void deliver_exit_report(struct node_fixture *r, char peer, uint64_t raft_id, uint64_t run)
{
	const struct wire_process_exit ended = {raft_id, run};
	struct buf b;

	buf_init(&b, CLUSTER_MESSAGE_MAX);
	wire_put_process_exit(&b, &ended);
	fixture_recv_message(r, peer, 1, WIRE_PROCESS_EXIT, &b);
	buf_close(&b);
}

static void deliver_heartbeat(struct node_fixture *r, char peer, uint64_t epoch)
{
	const struct wire_heartbeat heartbeat = fixture_make_heartbeat(r, peer);

	fixture_recv_heartbeat(r, peer, epoch, &heartbeat);
}

/* Set up the fixture with a link to b in epoch 2, on which b reports the given endpoints and sends
 * a leader heartbeat. */
static void open_link(struct node_fixture *r, const struct wire_endpoints *endpoints)
{
	fixture_open(r, 3, 3, false);
	deliver_heartbeat(r, 'c', 1);
	fixture_link_event(r, CLUSTER_LINK_UP, 'b', 2);
	deliver_endpoints(r, endpoints); /* may arrive before the liveness connection is up */
	fixture_liveness_up(r, 'b', 2, &local_endpoints);
	deliver_heartbeat(r, 'b', 2);
	assert_null(fixture_action(r, CLUSTER_LEADER_DEAD, 0));
}

static bool sent_exit_report(const struct node_fixture *r, char peer)
{
	const struct cluster_action *a;

	for (size_t i = 0; (a = fixture_action(r, CLUSTER_SEND, i)) != NULL; i++) {
		struct cursor c = cursor_of(a->bytes, a->len);
		struct wire_process_exit ended;
		struct wire_header head;

		if (a->peer[strlen("erlmcp@")] == peer && wire_get_header(&c, &head) == ST_OK &&
		    head.type == WIRE_PROCESS_EXIT && wire_get_process_exit(&c, &ended) == ST_OK)
			return ended.raft_id == LEADER_ID && ended.run_id == 1;
	}
	return false;
}

static void assert_orphaned(const struct node_fixture *r)
{
	const struct cluster_action *a = fixture_action(r, CLUSTER_LEADER_DEAD, 0);

	assert_non_null(a);
	assert_int_equal(a->raft_id, LEADER_ID);
	assert_int_equal(a->term, TERM);
}

static bool has_wrongly_dead_alarm(const struct node_fixture *r)
{
	const struct cluster_action *a;

	for (size_t i = 0; (a = fixture_action(r, CLUSTER_ALARM, i)) != NULL; i++) {
		if (strncmp(a->text, "wrongly declared dead", strlen("wrongly declared dead")) == 0)
			return true;
	}
	return false;
}

TEST(liveness_close_releases_followers_and_is_broadcast)
{
	const struct cluster_action *lost;
	struct node_fixture r;

	open_link(&r, &peer_endpoints);
	fixture_link_event(&r, CLUSTER_PEER_EXITED, 'b', 2);
	assert_orphaned(&r);
	assert_true(sent_exit_report(&r, 'c'));
	lost = fixture_action(&r, CLUSTER_MEMBER, 0);
	assert_non_null(lost);
	assert_false(lost->up);
	assert_string_equal(lost->peer, "erlmcp@b");
	/* The action repeats as long as Raft follows the dead leader, which a delayed message can
	 * also cause. */
	fixture_tick(&r);
	assert_orphaned(&r);
	r.view.leader_id = 0;
	fixture_tick(&r);
	assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
	fixture_close(&r);
}

TEST(link_close_alone_does_not_prove_exit)
{
	struct node_fixture r;

	open_link(&r, &peer_endpoints);
	fixture_link_event(&r, CLUSTER_LINK_DOWN, 'b', 2);
	assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
	assert_null(fixture_action(&r, CLUSTER_MEMBER, 0));
	fixture_close(&r);
}

TEST(close_through_proxy_does_not_prove_exit)
{
	const struct wire_endpoints relayed[] = {{0x20002, 0x30003}, {0x30003, 0x10001}};
	struct node_fixture r;

	for (size_t i = 0; i < 2; i++) {
		open_link(&r, &relayed[i]);
		fixture_link_event(&r, CLUSTER_PEER_EXITED, 'b', 2);
		assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
		assert_false(sent_exit_report(&r, 'c'));
		fixture_close(&r);
	}
}

/* Deliver an event about peer 'b' for two minutes. Returns true if the countdown expired. */
static bool shuts_down_during(struct node_fixture *r, enum cluster_event_type type)
{
	for (unsigned i = 0; i < 1200; i++) {
		r->now_us += 100000;
		fixture_link_event(r, type, 'b', 2);
		if (fixture_action(r, CLUSTER_SHUTDOWN, 0) != NULL)
			return true;
	}
	return false;
}

TEST(stalled_peer_postpones_shutdown_unless_proxied)
{
	const struct wire_endpoints relayed = {0x20002, 0x30003};
	struct node_fixture r;

	open_link(&r, &peer_endpoints);
	assert_false(shuts_down_during(&r, CLUSTER_PEER_STALLED));
	assert_true(shuts_down_during(&r, CLUSTER_TICK));
	fixture_close(&r);
	open_link(&r, &relayed);
	assert_true(shuts_down_during(&r, CLUSTER_PEER_STALLED));
	fixture_close(&r);
}

TEST(close_of_unidentified_link_does_not_prove_exit)
{
	struct node_fixture r;

	open_link(&r, &peer_endpoints);
	fixture_link_event(&r, CLUSTER_LINK_DOWN, 'b', 2);
	fixture_link_event(&r, CLUSTER_LINK_UP, 'b', 3);
	fixture_liveness_up(&r, 'b', 3, &local_endpoints);
	fixture_link_event(&r, CLUSTER_PEER_EXITED, 'b', 2); /* delayed event from the old link */
	assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
	fixture_link_event(&r, CLUSTER_PEER_EXITED, 'b', 3);
	assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
	fixture_close(&r);
}

TEST(exit_report_applies_only_to_matching_run_id)
{
	struct node_fixture r;

	open_link(&r, &peer_endpoints);
	deliver_exit_report(&r, 'c', LEADER_ID, 9);
	assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
	deliver_exit_report(&r, 'c', 1, 1); /* a report about this node itself is ignored */
	assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
	deliver_exit_report(&r, 'c', LEADER_ID, 1);
	assert_orphaned(&r);
	fixture_close(&r);
}

TEST(restarted_peer_is_not_considered_dead)
{
	struct node_fixture r;

	open_link(&r, &peer_endpoints);
	fixture_link_event(&r, CLUSTER_PEER_EXITED, 'b', 2);
	r.now_us += 1000;
	fixture_link_event(&r, CLUSTER_LINK_UP, 'b', 3);
	r.run_id = 2;
	deliver_heartbeat(&r, 'b', 3);
	assert_true(fixture_action(&r, CLUSTER_MEMBER, 0)->up);
	assert_false(has_wrongly_dead_alarm(&r));
	assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
	deliver_exit_report(&r, 'c', LEADER_ID, 1);
	assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
	fixture_close(&r);
}

/* Simulates a transparent proxy that closes the connection while the peer is still running. */
TEST(reply_from_peer_declared_dead_disables_crash_detection)
{
	struct node_fixture r;

	open_link(&r, &peer_endpoints);
	fixture_link_event(&r, CLUSTER_PEER_EXITED, 'b', 2);
	assert_orphaned(&r);
	fixture_link_event(&r, CLUSTER_LINK_UP, 'b', 3);
	deliver_heartbeat(&r, 'b', 3); /* could have been sent before the exit */
	assert_false(has_wrongly_dead_alarm(&r));
	r.now_us += 1000;
	deliver_heartbeat(&r, 'b', 3);
	assert_true(has_wrongly_dead_alarm(&r));
	assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
	deliver_exit_report(&r, 'c', LEADER_ID, 1);
	assert_null(fixture_action(&r, CLUSTER_LEADER_DEAD, 0));
	fixture_close(&r);
}
