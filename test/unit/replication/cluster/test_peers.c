/* Tests for which peers count as serving, and so can be given calls and instances. */
#include "replication/cluster/limits.h"
#include "replication/cluster/peers.h"

#include "node_fixture.h"
#include "testing.h"

/* Deliver a heartbeat of the only peer that sends any, and return whether it counts as serving. */
static bool serves_after_report(struct node_fixture *f, enum cluster_state state)
{
	struct wire_heartbeat heartbeat = fixture_make_heartbeat(f, 'c');
	struct cluster_peer peers[MEMBERS_MAX];

	heartbeat.state = state;
	heartbeat.term = f->view.term;
	fixture_recv_heartbeat(f, 'c', 1, &heartbeat);
	assert_int_equal(cluster_peers(f->c, &f->view, f->now_us, peers), 1);
	return peers[0].serving;
}

static void open_and_change_term(struct node_fixture *f)
{
	fixture_open(f, 3, 2, false);
	assert_true(serves_after_report(f, CLUSTER_SERVING));
	f->view.term++;
}

TEST(peer_gets_a_limited_time_to_follow_a_new_leader)
{
	struct node_fixture f;

	open_and_change_term(&f);
	assert_true(serves_after_report(&f, CLUSTER_FENCED));
	f.now_us += PROCESS_TIMEOUT_US - 1;
	assert_true(serves_after_report(&f, CLUSTER_SYNCING));
	f.now_us++;
	f.view.term++;
	assert_false(serves_after_report(&f, CLUSTER_SYNCING));
	fixture_close(&f);
}

TEST(peer_that_is_fenced_without_an_election_does_not_serve)
{
	struct node_fixture f;

	open_and_change_term(&f);
	assert_true(serves_after_report(&f, CLUSTER_DEGRADED));
	assert_false(serves_after_report(&f, CLUSTER_FENCED));
	fixture_close(&f);
}

TEST(restarted_peer_does_not_serve_until_it_reports_so)
{
	struct node_fixture f;

	open_and_change_term(&f);
	f.run_id++;
	f.peer_restarts++;
	assert_false(serves_after_report(&f, CLUSTER_SYNCING));
	fixture_close(&f);
}
