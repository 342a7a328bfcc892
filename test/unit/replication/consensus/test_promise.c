/* Tests that a follower's promise not to vote holds across partitions, restarts and timeout
 * changes. Each randomized run is determined by its seed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "raft_cluster.h"
#include "replication/consensus/internal.h"
#include "testing.h"

enum { RUNS = 16, ROUNDS = 300 };

/* The latest promise and vote observed for one node. Kept across restarts of the node. */
struct vote_history {
	int64_t promise_end_us; /* the node must not vote before this time */
	uint64_t term;          /* term of the promise */
	uint64_t vote_term;     /* term of `vote` */
	uint64_t vote;
	int64_t unmute_us;
};

static struct raft_cluster rc;
static struct vote_history histories[RC_MAX];
static uint64_t leader_of_term[512];
static uint64_t acknowledged[4096];
static unsigned n_acknowledged;

static void check_vote(unsigned at)
{
	const struct disk_image *disk = &rc.nodes[at].disk.image;
	struct vote_history *w = &histories[at];

	if (disk->vote == 0 || (disk->vote == w->vote && disk->term == w->vote_term))
		return;
	if (rc.now_us < w->promise_end_us && disk->term > w->term)
		fail_msg("node %u voted for %d us too early", at,
		         (int)(w->promise_end_us - rc.now_us));
	w->vote = disk->vote;
	w->vote_term = disk->term;
}

static void check_one_leader_per_term(const struct raft_view *view)
{
	if (view->role != ROLE_LEADER)
		return;
	assert_true(view->term < 512);
	assert_true(leader_of_term[view->term] == 0 || leader_of_term[view->term] == view->self_id);
	leader_of_term[view->term] = view->self_id;
}

static bool check_invariants(struct raft_cluster *c, unsigned arg)
{
	unsigned i;

	(void)arg;
	for (i = 0; i < c->n; i++) {
		struct rc_node *node = &c->nodes[i];
		struct raft_view view;

		if (node->up && node->voting_suppressed && c->now_us >= histories[i].unmute_us)
			node->voting_suppressed = false;
		check_vote(i);
		view = rc_view(c, i);
		check_one_leader_per_term(&view);
		if (view.promise_us == 0)
			continue;
		assert_true(view.promise_us <= (int64_t)c->config.election_max_ms * 1000);
		histories[i].promise_end_us = c->now_us + view.promise_us;
		histories[i].term = view.term;
	}
	return false;
}

static void propose(void)
{
	int leader = rc_leader(&rc);
	enum status st;
	uint64_t tag;

	if (leader < 0)
		return;
	tag = rc_create_session(&rc, (unsigned)leader, (unsigned)rc.next_tag, &st);
	if (tag != 0 && n_acknowledged < 4096)
		acknowledged[n_acknowledged++] = tag;
}

/* Make libraft choose a new timeout while the node's timer is running. */
static void set_election_timeout(unsigned at, unsigned election_ms)
{
	struct consensus *c = rc.nodes[at].consensus;

	if (!c->started)
		return;
	libraft_enter(c);
	raft_set_election_timeout(&c->raft, election_ms);
	libraft_leave(c);
}

static void run_random_action(void)
{
	unsigned at = (unsigned)prng_range(&rc.prng, 0, rc.n - 1);
	unsigned to = (unsigned)prng_range(&rc.prng, 0, rc.n - 1);

	switch (prng_range(&rc.prng, 0, 9)) {
	case 0:
	case 1:
		rc_isolate(&rc, at, true);
		break;
	case 2:
	case 3:
	case 4:
		rc_isolate(&rc, at, false);
		break;
	case 5:
		if (at != to)
			rc.blocked[at][to] = !rc.blocked[at][to];
		break;
	case 6:
		if (rc.nodes[at].up)
			rc_stop(&rc, at);
		break;
	case 7:
		if (rc.nodes[at].up)
			set_election_timeout(at, (unsigned)prng_range(&rc.prng, 100, 600));
		break;
	default:
		for (to = 0; to < 5; to++)
			propose();
		to = (unsigned)prng_range(&rc.prng, 0, rc.n - 1);
		break;
	}
	if (prng_range(&rc.prng, 0, 1) == 0 && !rc.nodes[to].up) {
		/* A restarted voter has lost its promises, so mute it for the maximum election
		 * timeout. */
		rc.nodes[to].voting_suppressed = true;
		histories[to].unmute_us = rc.now_us + (int64_t)rc.config.election_max_ms * 1000;
		rc_start(&rc, to);
	}
}

static bool has_converged(struct raft_cluster *c, unsigned arg)
{
	int leader = rc_leader(c);
	unsigned i;

	(void)check_invariants(c, arg);
	if (leader < 0 || !rc_view(c, (unsigned)leader).term_committed)
		return false;
	for (i = 0; i < n_acknowledged; i++) {
		if (!c->outcomes[acknowledged[i] % RC_TAGS].done)
			return false;
	}
	for (i = 0; i < c->n; i++) {
		if (rc_view(c, i).last_applied != rc_view(c, (unsigned)leader).commit)
			return false;
	}
	return true;
}

static void check_final_state(void)
{
	uint64_t digest;
	unsigned i;

	for (i = 0; i < RC_MAX; i++)
		rc_isolate(&rc, i, false);
	for (i = 0; i < rc.n; i++) {
		if (!rc.nodes[i].up)
			rc_start(&rc, i);
		rc.nodes[i].voting_suppressed = false;
		histories[i].promise_end_us = 0;
	}
	assert_true(rc_run_until(&rc, has_converged, 0, 10000));
	digest = store_digest(rc.nodes[0].store);
	for (i = 1; i < rc.n; i++)
		assert_true(store_digest(rc.nodes[i].store) == digest);
	for (i = 0; i < n_acknowledged; i++) {
		unsigned number = (unsigned)acknowledged[i];
		const struct session_id id = rc_session_id(number);
		const struct rc_outcome *o = &rc.outcomes[number % RC_TAGS];
		struct session_view view;

		assert_int_equal(o->n_callbacks, 1);
		if (o->st == ST_OK)
			assert_int_equal(store_get_session(rc.nodes[0].store, &id, &view), ST_OK);
		if (o->st == ST_NOT_LEADER)
			assert_int_equal(store_get_session(rc.nodes[0].store, &id, &view),
			                 ST_NOT_FOUND);
	}
}

TEST(no_vote_is_granted_before_promise_expires)
{
	const char *from = getenv("SEED");
	uint64_t seed = from != NULL ? strtoull(from, NULL, 10) : 1;
	unsigned run;
	unsigned round;

	for (run = 0; run < (from != NULL ? 1 : RUNS); run++, seed++) {
		memset(histories, 0, sizeof histories);
		memset(leader_of_term, 0, sizeof leader_of_term);
		n_acknowledged = 0;
		print_message("# SEED=%llu\n", (unsigned long long)seed);
		rc_init(&rc, (unsigned)(2 + seed % 4), seed);
		rc.config.election_ms = 100;
		rc.config.heartbeat_ms = 10;
		rc.config.election_max_ms = 1200;
		rc.config.snapshot_threshold = 8;
		rc.config.snapshot_trailing = 3;
		rc_start_all(&rc);
		for (round = 0; round < ROUNDS; round++) {
			(void)rc_run_until(&rc, check_invariants, 0, prng_range(&rc.prng, 1, 400));
			run_random_action();
		}
		check_final_state();
		rc_close(&rc);
	}
}

TEST(muted_node_neither_campaigns_nor_votes)
{
	unsigned i;

	rc_init(&rc, 3, 5);
	rc_start_all(&rc);
	for (i = 0; i < 3; i++)
		rc.nodes[i].voting_suppressed = true;
	rc_run_ms(&rc, 3000);
	assert_int_equal(rc_leader(&rc), -1);
	for (i = 0; i < 3; i++) {
		assert_true(rc.nodes[i].disk.image.vote == 0);
		assert_true(rc.nodes[i].disk.image.term == 1);
	}
	/* Two unmuted nodes form a quorum. The third follows without voting. */
	rc.nodes[0].voting_suppressed = false;
	rc.nodes[1].voting_suppressed = false;
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 3000));
	rc_run_ms(&rc, 100);
	assert_true(rc.nodes[2].disk.image.vote == 0);
	assert_true(rc_view(&rc, 2).leader_id != 0);
	rc_close(&rc);
}

TEST(term_and_vote_are_not_written_during_disk_stall)
{
	unsigned leader;
	uint64_t term;

	rc_init(&rc, 3, 5);
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 3000));
	rc_run_ms(&rc, 100);
	leader = (unsigned)rc_leader(&rc);
	term = rc.nodes[leader].disk.image.term;
	consensus_set_disk_stalled(rc.nodes[leader].consensus, true);
	assert_int_equal(
	    consensus_transfer_leadership(rc.nodes[leader].consensus, 0, rc_change_cb, &rc), ST_OK);
	assert_true(rc_run_until(&rc, rc_has_other_leader, leader, 3000));
	rc_run_ms(&rc, 3000);
	assert_int_equal(rc.nodes[leader].disk.image.term, term);
	assert_int_not_equal(rc_leader(&rc), leader);
	consensus_set_disk_stalled(rc.nodes[leader].consensus, false);
	rc_run_ms(&rc, 1000);
	assert_true(rc.nodes[leader].disk.image.term > term);
	assert_true(rc_view(&rc, leader).leader_id != 0);
	assert_true(rc_in_sync(&rc, leader));
	rc_close(&rc);
}

TEST(timeout_change_does_not_shorten_active_promise)
{
	struct raft_view before;
	struct raft_view after;
	unsigned follower;

	rc_init(&rc, 3, 6);
	rc.config.election_ms = 100;
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 3000));
	follower = ((unsigned)rc_leader(&rc) + 1) % 3;
	set_election_timeout(follower, 500);
	rc_run_ms(&rc, 100);
	before = rc_view(&rc, follower);
	assert_true(before.promise_us > 400000);
	assert_true(before.election_us == 500000);
	set_election_timeout(follower, 100);
	after = rc_view(&rc, follower);
	assert_true(after.promise_us >= before.promise_us);
	assert_true(after.election_us == 100000);
	rc_close(&rc);
}

static void report_leader_dead(unsigned at, uint64_t leader_id, uint64_t term)
{
	consensus_on_leader_dead(rc.nodes[at].consensus, leader_id, term);
}

/* When the leader is known to have exited, the election must finish long before the outstanding
 * promises would expire. */
TEST(leader_exit_triggers_immediate_election)
{
	struct raft_view view;
	unsigned leader;

	rc_init(&rc, 3, 7);
	rc.config.election_ms = 400;
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 3000));
	leader = (unsigned)rc_leader(&rc);
	rc_run_ms(&rc, 100);
	view = rc_view(&rc, leader);
	rc_stop(&rc, leader);
	for (unsigned i = 1; i < 3; i++) {
		const unsigned at = (leader + i) % 3;

		report_leader_dead(at, view.self_id + 1, view.term); /* wrong leader */
		report_leader_dead(at, view.self_id, view.term - 1); /* stale term */
		assert_true(rc_view(&rc, at).promise_us > 200000);
		report_leader_dead(at, view.self_id, view.term);
		assert_int_equal(rc_view(&rc, at).promise_us, 0);
		assert_int_equal(rc_view(&rc, at).leader_id, 0);
	}
	assert_true(rc_run_until(&rc, rc_has_other_leader, leader, 100));
	/* The follower makes normal promises to the new leader. */
	rc_run_ms(&rc, 50);
	assert_true(rc_view(&rc, 3 - leader - (unsigned)rc_leader(&rc)).promise_us > 200000);
	rc_close(&rc);
}

/* Return how long the followers take to elect a successor to a leader that has exited, if the
 * first of them in the staggered order lacks an entry and cannot win. */
static int64_t crash_failover_us(unsigned election_ms)
{
	struct raft_view view;
	unsigned leader;
	unsigned first;
	int64_t elapsed_us;

	rc_init(&rc, 3, 7);
	rc.config.election_ms = election_ms;
	rc.config.election_max_ms = 2 * election_ms;
	rc_start_all(&rc);
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 10000));
	leader = (unsigned)rc_leader(&rc);
	first = leader == 0 ? 1 : 0;
	rc_run_ms(&rc, 100);
	rc.blocked[leader][first] = true;
	propose();
	rc_run_ms(&rc, 50);
	view = rc_view(&rc, leader);
	assert_true(rc_view(&rc, first).last_stored < view.last_stored);
	rc_stop(&rc, leader);
	elapsed_us = -rc.now_us;
	report_leader_dead(first, view.self_id, view.term);
	report_leader_dead(3 - leader - first, view.self_id, view.term);
	assert_true(rc_run_until(&rc, rc_has_other_leader, leader, 10000));
	elapsed_us += rc.now_us;
	rc_close(&rc);
	return elapsed_us;
}

TEST(long_election_timeout_does_not_delay_failover_after_exit)
{
	assert_in_range(crash_failover_us(1000), 0, crash_failover_us(250) + 10000);
}
