#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "raft_cluster.h"
#include "replication/consensus/wire.h"
#include "testing.h"

static struct raft_cluster rc;

static unsigned await_leader(void)
{
	assert_true(rc_run_until(&rc, rc_has_leader, 0, 5000));
	return (unsigned)rc_leader(&rc);
}

static bool change_completed(struct raft_cluster *c, unsigned arg)
{
	(void)arg;
	return c->change_done;
}

static bool caught_up(struct raft_cluster *c, unsigned at)
{
	int leader = rc_leader(c);

	return leader >= 0 && c->nodes[at].up &&
	       rc_view(c, at).last_applied == rc_view(c, (unsigned)leader).last_applied;
}

static void create_sessions(unsigned leader, unsigned first, unsigned n)
{
	uint64_t tag = 0;
	enum status st;
	unsigned i;

	for (i = 0; i < n; i++) {
		tag = rc_create_session(&rc, leader, first + i, &st);
		assert_int_equal(st, ST_OK);
		consensus_flush(rc.nodes[leader].consensus);
	}
	assert_true(rc_wait(&rc, tag, 3000));
}

static enum status wait_change(int64_t ms)
{
	assert_true(rc_run_until(&rc, change_completed, 0, ms));
	rc.change_done = false;
	return rc.change_status;
}

TEST(a_learner_is_added_catches_up_and_becomes_a_voter)
{
	struct consensus *c;
	struct rc_node *node;
	unsigned leader;

	rc_init(&rc, 3, 11);
	rc_start_all(&rc);
	leader = await_leader();
	create_sessions(leader, 0, 50);
	node = rc_add_node(&rc);
	rc_start(&rc, node->index);
	c = rc.nodes[leader].consensus;
	assert_int_equal(consensus_add_learner(c, node->id, node->name, rc_change_cb, &rc), ST_OK);
	assert_int_equal(consensus_remove(c, node->id, NULL, NULL), ST_BUSY);
	assert_int_equal(wait_change(3000), ST_OK);
	assert_int_equal(rc_view(&rc, leader).n_members, 4);
	assert_int_equal(rc_view(&rc, leader).n_voters, 3);
	assert_int_equal(consensus_add_learner(c, node->id, node->name, NULL, NULL), ST_EXISTS);
	assert_int_equal(consensus_promote(c, node->id, rc_change_cb, &rc), ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	assert_true(rc_run_until(&rc, caught_up, node->index, 3000));
	assert_int_equal(rc_view(&rc, node->index).n_voters, 4);
	assert_int_equal(store_session_count(node->store), 50);
	assert_int_equal(consensus_remove(c, rc.nodes[(leader + 1) % 3].id, rc_change_cb, &rc),
	                 ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	assert_int_equal(rc_view(&rc, leader).n_members, 3);
	assert_int_equal(consensus_remove(c, 4711, NULL, NULL), ST_NOT_FOUND);
	rc_close(&rc);
}

TEST(second_voter_that_missed_its_promotion_elects_the_first)
{
	struct consensus *c;
	struct rc_node *node;

	rc_init(&rc, 1, 11);
	rc_start_all(&rc);
	create_sessions(await_leader(), 0, 1);
	node = rc_add_node(&rc);
	rc_start(&rc, node->index);
	c = rc.nodes[0].consensus;
	assert_int_equal(consensus_add_learner(c, node->id, node->name, rc_change_cb, &rc), ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	rc_run_ms(&rc, 1000);
	rc_isolate(&rc, node->index, true);
	assert_int_equal(consensus_promote(c, node->id, rc_change_cb, &rc), ST_OK);
	rc_run_ms(&rc, 5000);
	assert_false(rc_has_leader(&rc, 0));
	assert_int_equal(rc_view(&rc, node->index).n_voters, 1);
	rc_isolate(&rc, node->index, false);
	create_sessions(await_leader(), 1, 1);
	assert_int_equal(rc_view(&rc, node->index).n_voters, 2);
	rc_close(&rc);
}

/* As when a member with a new disk is readmitted, while its old identity is still a voter. */
TEST(fourth_voter_that_missed_its_promotion_completes_the_quorum)
{
	struct consensus *c;
	struct rc_node *node;
	unsigned leader;

	rc_init(&rc, 3, 11);
	rc_start_all(&rc);
	leader = await_leader();
	create_sessions(leader, 0, 1);
	rc_isolate(&rc, (leader + 1) % 3, true);
	node = rc_add_node(&rc);
	rc_start(&rc, node->index);
	c = rc.nodes[leader].consensus;
	assert_int_equal(consensus_add_learner(c, node->id, node->name, rc_change_cb, &rc), ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	rc_run_ms(&rc, 1000);
	rc_isolate(&rc, node->index, true);
	assert_int_equal(consensus_promote(c, node->id, rc_change_cb, &rc), ST_OK);
	rc_run_ms(&rc, 5000);
	assert_false(rc_has_leader(&rc, 0));
	assert_int_equal(rc_view(&rc, node->index).n_voters, 3);
	rc_isolate(&rc, node->index, false);
	rc_isolate(&rc, (leader + 1) % 3, true);
	create_sessions(await_leader(), 1, 1);
	assert_int_equal(rc_view(&rc, node->index).n_voters, 4);
	rc_close(&rc);
}

TEST(follower_can_be_demoted_but_leader_cannot)
{
	struct consensus *c;
	unsigned leader;
	unsigned other;

	rc_init(&rc, 3, 21);
	rc_start_all(&rc);
	leader = await_leader();
	other = (leader + 1) % 3;
	create_sessions(leader, 0, 10);
	c = rc.nodes[leader].consensus;
	assert_int_equal(consensus_demote(c, 4711, NULL, NULL), ST_NOT_FOUND);
	assert_int_equal(consensus_demote(c, rc.nodes[leader].id, NULL, NULL), ST_INVALID);
	assert_int_equal(consensus_demote(c, rc.nodes[other].id, rc_change_cb, &rc), ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	assert_int_equal(rc_view(&rc, leader).n_voters, 2);
	assert_int_equal(rc_view(&rc, leader).n_members, 3);
	assert_int_equal(consensus_demote(c, rc.nodes[other].id, NULL, NULL), ST_EXISTS);
	create_sessions(leader, 100, 10);
	assert_true(rc_run_until(&rc, caught_up, other, 3000));
	assert_int_equal(rc_view(&rc, other).n_voters, 2);
	assert_int_equal(consensus_promote(c, rc.nodes[other].id, rc_change_cb, &rc), ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	assert_int_equal(rc_view(&rc, leader).n_voters, 3);
	rc_close(&rc);
}

TEST(plan_is_replicated_and_removed)
{
	const struct raft_plan plan = {PLAN_REPLACE, 99, 5, 6};
	const struct raft_plan second = {PLAN_LEAVE, 98, 5, 0};
	struct raft_view view;
	struct consensus *c;
	unsigned leader;
	unsigned other;

	rc_init(&rc, 3, 22);
	rc_start_all(&rc);
	leader = await_leader();
	other = (leader + 1) % 3;
	c = rc.nodes[leader].consensus;
	create_sessions(leader, 0, 10);
	assert_int_equal(consensus_record_plan(c, &plan, rc_change_cb, &rc), ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	create_sessions(leader, 100, 10);
	assert_true(rc_run_until(&rc, caught_up, other, 3000));
	view = rc_view(&rc, other);
	assert_int_equal(view.n_members, 3);
	assert_true(view.plan.kind == PLAN_REPLACE && view.plan.id == 99);
	assert_true(view.plan.subject == 5 && view.plan.other == 6);
	assert_int_equal(consensus_record_plan(c, &second, NULL, NULL), ST_EXISTS);
	assert_int_equal(consensus_remove(c, 99, rc_change_cb, &rc), ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	assert_true(rc_view(&rc, leader).plan.id == 0);
	rc_close(&rc);
}

static bool has_snapshot(struct raft_cluster *cluster, unsigned at)
{
	return cluster->nodes[at].disk.image.has_snapshot;
}

TEST(empty_learner_catches_up_from_snapshot)
{
	struct rc_node *node;
	unsigned leader;

	rc_init(&rc, 3, 12);
	rc.config.snapshot_threshold = 50;
	rc.config.snapshot_trailing = 10;
	rc_start_all(&rc);
	leader = await_leader();
	create_sessions(leader, 0, 300);
	assert_true(rc_run_until(&rc, has_snapshot, leader, 3000));
	node = rc_add_node(&rc);
	rc_start(&rc, node->index);
	assert_int_equal(consensus_add_learner(rc.nodes[leader].consensus, node->id, node->name,
	                                       rc_change_cb, &rc),
	                 ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	assert_true(rc_run_until(&rc, caught_up, node->index, 3000));
	assert_true(node->disk.image.has_snapshot);
	assert_true(store_digest(node->store) == store_digest(rc.nodes[leader].store));
	assert_int_equal(consensus_promote(rc.nodes[leader].consensus, node->id, rc_change_cb, &rc),
	                 ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	create_sessions(leader, 1000, 10);
	assert_true(rc_run_until(&rc, caught_up, node->index, 3000));
	rc_close(&rc);
}

TEST(restarted_node_keeps_state_and_catches_up)
{
	unsigned leader;
	unsigned other;

	rc_init(&rc, 3, 13);
	rc.config.snapshot_threshold = 40;
	rc.config.snapshot_trailing = 10;
	rc_start_all(&rc);
	leader = await_leader();
	other = (leader + 1) % 3;
	create_sessions(leader, 0, 100);
	rc_run_ms(&rc, 100);
	rc_stop(&rc, other);
	create_sessions(leader, 200, 100);
	rc_start(&rc, other);
	assert_true(rc_run_until(&rc, caught_up, other, 3000));
	assert_true(store_digest(rc.nodes[other].store) == store_digest(rc.nodes[leader].store));
	rc_stop(&rc, 0);
	rc_stop(&rc, 1);
	rc_stop(&rc, 2);
	rc_start_all(&rc);
	leader = await_leader();
	assert_int_equal(store_session_count(rc.nodes[leader].store), 200);
	rc_close(&rc);
}

TEST(restarted_node_reports_persisted_vote)
{
	struct raft_view before;
	uint64_t term;
	unsigned at;

	rc_init(&rc, 3, 16);
	rc_start_all(&rc);
	at = (await_leader() + 1) % 3;
	before = rc_view(&rc, at);
	rc_stop(&rc, at);
	rc_start(&rc, at);
	assert_true(consensus_loaded_vote(rc.nodes[at].consensus, &term) == before.voted_for);
	assert_true(term == before.term && term > 0);
	rc_close(&rc);
}

TEST(a_leader_that_removes_itself_steps_down)
{
	unsigned leader;

	rc_init(&rc, 3, 14);
	rc_start_all(&rc);
	leader = await_leader();
	assert_int_equal(
	    consensus_remove(rc.nodes[leader].consensus, rc.nodes[leader].id, rc_change_cb, &rc),
	    ST_OK);
	assert_int_equal(wait_change(3000), ST_OK);
	assert_int_equal(rc_view(&rc, leader).role, ROLE_FOLLOWER);
	assert_true(rc_run_until(&rc, rc_has_other_leader, leader, 5000));
	rc_close(&rc);
}

TEST(last_voter_cannot_be_removed)
{
	rc_init(&rc, 1, 15);
	rc_start_all(&rc);
	(void)await_leader();
	assert_int_equal(consensus_remove(rc.nodes[0].consensus, rc.nodes[0].id, NULL, NULL),
	                 ST_INVALID);
	assert_int_equal(consensus_transfer_leadership(rc.nodes[0].consensus, 0, NULL, NULL),
	                 ST_NOT_FOUND);
	rc_close(&rc);
}

TEST(leadership_transfer_completes_promptly)
{
	int64_t start_us;
	unsigned target;
	unsigned leader;
	unsigned seed;

	for (seed = 0; seed < 50; seed++) {
		rc_init(&rc, seed % 2 == 0 ? 3 : 5, 100 + seed);
		rc_start_all(&rc);
		leader = await_leader();
		rc_run_ms(&rc, 300);
		target = (leader + 1) % rc.n;
		start_us = rc.now_us;
		assert_int_equal(consensus_transfer_leadership(rc.nodes[leader].consensus,
		                                               rc.nodes[target].id, rc_change_cb,
		                                               &rc),
		                 ST_OK);
		assert_true(rc_view(&rc, leader).transferring);
		assert_int_equal(wait_change(1000), ST_OK);
		assert_true(rc_run_until(&rc, rc_has_other_leader, leader, 1000));
		assert_int_equal(rc_leader(&rc), target);
		assert_true(rc.now_us - start_us < 50000);
		rc_close(&rc);
	}
}

/* The target acknowledges the first entry while it is still writing the second. It would ignore a
 * TimeoutNow sent at that point. */
TEST(transfer_waits_until_target_stores_all_entries)
{
	unsigned target;
	unsigned leader;
	enum status st;
	uint64_t term;

	rc_init(&rc, 3, 18);
	rc_start_all(&rc);
	leader = await_leader();
	rc_run_ms(&rc, 300);
	target = (leader + 1) % 3;
	term = rc_view(&rc, leader).term;
	rc.nodes[target].disk.slow_us = 20000;
	for (unsigned i = 0; i < 2; i++) {
		(void)rc_create_session(&rc, leader, i, &st);
		assert_int_equal(st, ST_OK);
		consensus_flush(rc.nodes[leader].consensus);
		rc_run_ms(&rc, 8);
	}
	assert_int_equal(consensus_transfer_leadership(rc.nodes[leader].consensus,
	                                               rc.nodes[target].id, rc_change_cb, &rc),
	                 ST_OK);
	assert_int_equal(wait_change(1000), ST_OK);
	assert_int_equal(rc_leader(&rc), target);
	assert_int_equal(rc_view(&rc, target).term, term + 1);
	rc_close(&rc);
}

TEST(transfer_to_isolated_node_ends_in_new_term)
{
	struct raft_view view;
	unsigned target;
	unsigned leader;
	uint64_t term;

	rc_init(&rc, 3, 17);
	rc_start_all(&rc);
	leader = await_leader();
	rc_run_ms(&rc, 300);
	target = (leader + 1) % 3;
	term = rc_view(&rc, leader).term;
	rc_isolate(&rc, target, true);
	assert_int_equal(consensus_transfer_leadership(rc.nodes[leader].consensus,
	                                               rc.nodes[target].id, rc_change_cb, &rc),
	                 ST_OK);
	rc_run_ms(&rc, 5);
	/* The leader has announced the release of its lease, which voids the followers'
	 * promises. */
	view = rc_view(&rc, (leader + 2) % 3);
	assert_true(view.promise_us == 0);
	assert_int_equal(wait_change(1000), ST_TIMEOUT);
	assert_int_not_equal(rc_view(&rc, leader).role, ROLE_LEADER);
	(void)await_leader();
	assert_true(rc_view(&rc, (unsigned)rc_leader(&rc)).term > term);
	rc_isolate(&rc, target, false);
	rc_run_ms(&rc, 1000);
	assert_true(rc_view(&rc, target).leader_id != 0);
	rc_close(&rc);
}

TEST(follower_denies_transfer_vote_without_lease_release)
{
	unsigned leader;
	unsigned seed;

	/* The third node misses the lease release, but the target receives TimeoutNow. */
	for (seed = 0; seed < 20; seed++) {
		unsigned target;
		unsigned third;

		rc_init(&rc, 3, 300 + seed);
		rc_start_all(&rc);
		leader = await_leader();
		rc_run_ms(&rc, 300);
		leader = (unsigned)rc_leader(&rc);
		target = (leader + 1) % 3;
		third = (leader + 2) % 3;
		rc.blocked[leader][third] = true;
		assert_int_equal(consensus_transfer_leadership(rc.nodes[leader].consensus,
		                                               rc.nodes[target].id, rc_change_cb,
		                                               &rc),
		                 ST_OK);
		rc_run_ms(&rc, 3);
		assert_true(rc.nodes[third].disk.image.vote != rc.nodes[target].id);
		rc.blocked[leader][third] = false;
		assert_true(rc_run_until(&rc, rc_has_leader, 0, 2000));
		rc_close(&rc);
	}
}

/* Return the number of nodes whose stored vote is for candidate in term. */
static unsigned count_votes(unsigned candidate, uint64_t term)
{
	unsigned votes = 0;

	for (unsigned i = 0; i < rc.n; i++)
		votes += rc_view(&rc, i).term == term &&
		         rc.nodes[i].disk.image.vote == rc.nodes[candidate].id;
	return votes;
}

/* Deliver the leader's announcement of a transfer to candidate. */
static void announce_transfer(unsigned leader, unsigned to, uint64_t term, unsigned candidate)
{
	const struct wire_leader_transfer transfer = {term, rc.nodes[candidate].id};
	struct buf b;

	buf_init(&b, 64);
	wire_encode_leader_transfer(&b, &transfer);
	assert_int_equal(rc_inject(&rc, leader, to, b.base, b.len), ST_OK);
	buf_close(&b);
}

TEST(transfer_succeeds_if_vote_requests_overtake_announcement)
{
	unsigned target;
	unsigned leader;
	uint64_t term;

	rc_init(&rc, 5, 19);
	rc_start_all(&rc);
	leader = await_leader();
	rc_run_ms(&rc, 300);
	target = (leader + 1) % 5;
	term = rc_view(&rc, leader).term;
	for (unsigned i = 2; i < 5; i++)
		rc.blocked[leader][(leader + i) % 5] = true;
	assert_int_equal(consensus_transfer_leadership(rc.nodes[leader].consensus,
	                                               rc.nodes[target].id, rc_change_cb, &rc),
	                 ST_OK);
	rc_run_ms(&rc, 10);
	assert_int_equal(count_votes(target, term + 1), 2);

	/* A transfer to another node does not release the promise for this candidate. */
	announce_transfer(leader, (leader + 2) % 5, term, (leader + 3) % 5);
	rc_run_ms(&rc, 5);
	assert_int_equal(count_votes(target, term + 1), 2);

	announce_transfer(leader, (leader + 4) % 5, term, target);
	rc_run_ms(&rc, 5);
	assert_int_equal(rc_leader(&rc), target);
	assert_int_equal(rc_view(&rc, target).term, term + 1);
	rc_close(&rc);
}
