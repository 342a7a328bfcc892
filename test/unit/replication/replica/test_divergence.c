/* Tests for how consistency check results are distributed, and how a member reacts when its state
 * has diverged. */
#include <string.h>

#include "core_fixture.h"
#include "replication/replica/core_internal.h"
#include "testing.h"

/* Deliver a consistency check result in which the n members in ids agree on the digest at index.
 * That digest is this node's own plus digest_delta, so a nonzero delta simulates divergence. */
static void deliver_check_result(struct core_fixture *o, uint64_t index, uint64_t digest_delta,
                                 const uint64_t *ids, size_t n)
{
	const struct digest_checkpoint *local = store_find_checkpoint(o->core->store, index);
	struct consistency_message m = {.round = 1, .index = index, .digest = digest_delta};
	struct buf b;

	if (local != NULL) {
		m.digest += local->digest;
		m.meta_digest = local->meta_digest;
	}
	buf_init(&b, 1024);
	consistency_encode_result(&b, &m, ids, n);
	assert_int_equal(consistency_decode(b.base, b.len, &m), ST_OK);
	core_handle_check_result(o->core, &m);
	buf_close(&b);
}

static void report_corruption(struct core_fixture *o)
{
	struct scrub s = {.corrupt_buckets = 1, .n_found = 1};

	s.found[0].id = make_id(3);
	core_handle_corruption(o->core, &s);
}

static const uint64_t all_voters[] = {SELF, SECOND, THIRD};
static const uint64_t other_voters[] = {SECOND, THIRD};

TEST(state_shared_by_majority_is_verified)
{
	struct core_fixture o;
	const uint64_t index = core_fixture_open(&o);
	struct consistency_stats t;

	deliver_check_result(&o, index, 0, all_voters, 3);
	core_consistency_stats(o.core, &t);
	assert_true(t.verified_index == store_find_checkpoint(o.core->store, index)->state_index);
	assert_true(t.verified_digest == store_find_checkpoint(o.core->store, index)->state_digest);
	assert_false(t.corrupt);
	assert_int_equal(o.resets, 0);
	core_fixture_close(&o);
}

TEST(minority_agreement_does_not_verify_state)
{
	struct core_fixture o;
	const uint64_t index = core_fixture_open(&o);
	const uint64_t alone[] = {SELF, LEARNER, 99};
	struct consistency_stats t;

	deliver_check_result(&o, index, 0, alone, 3);
	core_consistency_stats(o.core, &t);
	assert_true(t.verified_index == 0);
	core_fixture_close(&o);
}

TEST(divergent_member_is_fenced_and_reset_once)
{
	struct core_fixture o;
	const uint64_t index = core_fixture_open(&o);
	enum status reason;

	assert_true(!core_rejects_requests(o.core, &reason) || reason != ST_FENCED);
	deliver_check_result(&o, index, 1, other_voters, 2);
	assert_int_equal(o.resets, 1);
	assert_non_null(strstr(o.reset_reason, "differs from that of 2 agreeing voters"));
	assert_string_equal(o.reset_reason, o.alarm);
	assert_true(core_rejects_requests(o.core, &reason));
	assert_int_equal(reason, ST_FENCED);
	deliver_check_result(&o, index, 1, other_voters, 2);
	assert_int_equal(o.resets, 1);
	core_fixture_close(&o);
}

TEST(single_voter_or_non_voters_cannot_trigger_reset)
{
	struct core_fixture o;
	const uint64_t index = core_fixture_open(&o);
	const uint64_t one_other[] = {SELF, SECOND};
	const uint64_t no_voters[] = {SECOND, LEARNER, 99};

	deliver_check_result(&o, index, 1, one_other, 2);
	deliver_check_result(&o, index, 1, no_voters, 3);
	report_corruption(&o);
	deliver_check_result(&o, index, 0, one_other, 2);
	assert_int_equal(o.resets, 0);
	core_fixture_close(&o);
}

TEST(result_without_local_checkpoint_is_ignored)
{
	struct core_fixture o;
	const uint64_t index = core_fixture_open(&o);
	struct consistency_stats t;

	deliver_check_result(&o, index + 5, 1, other_voters, 2);
	core_consistency_stats(o.core, &t);
	assert_int_equal(o.resets, 0);
	assert_true(t.verified_index == 0);
	core_fixture_close(&o);
}

TEST(corruption_fences_immediately_and_resets_after_check)
{
	struct core_fixture o;
	const uint64_t index = core_fixture_open(&o);
	char id[SESSION_ID_STR_SIZE];
	const struct session_id three = make_id(3);
	enum status reason;

	report_corruption(&o);
	session_id_format(&three, id);
	assert_true(core_rejects_requests(o.core, &reason));
	assert_int_equal(reason, ST_FENCED);
	assert_int_equal(o.alarms, 1);
	assert_non_null(strstr(o.alarm, id));
	report_corruption(&o);
	assert_int_equal(o.alarms, 1);
	assert_int_equal(o.resets, 0);
	deliver_check_result(&o, index, 0, other_voters, 2);
	assert_int_equal(o.resets, 1);
	assert_non_null(strstr(o.reset_reason, "memory is corrupt"));
	core_fixture_close(&o);
}

static struct consistency_node *add_round_node(struct consistency_check *r, const char *name,
                                               uint64_t id, enum consistency_outcome outcome)
{
	struct consistency_node *node = consistency_check_add_node(r, name, true);

	assert_non_null(node);
	node->raft_id = id;
	node->voter = true;
	node->self = id == SELF;
	node->outcome = outcome;
	return node;
}

TEST(one_member_is_reset_per_round_and_coordinator_last)
{
	struct core_fixture o;
	struct consistency_check *r = consistency_check_new(1);
	const struct consistency_node *self;
	struct consistency_stats t;

	(void)core_fixture_open(&o);
	assert_non_null(r);
	self = add_round_node(r, "erlmcp@a", SELF, CONSISTENCY_CORRUPT);
	(void)add_round_node(r, "erlmcp@b", SECOND, CONSISTENCY_DIVERGED);
	(void)add_round_node(r, "erlmcp@c", THIRD, CONSISTENCY_EQUAL);
	r->reference = 2;
	r->majority = true;
	core_send_check_result(o.core, r);
	core_consistency_stats(o.core, &t);
	assert_true(t.resyncs == 1);
	assert_false(self->resync_requested);
	assert_true(consistency_check_find_node(r, "erlmcp@b")->resync_requested);
	assert_int_equal(o.resets, 0);
	assert_int_equal(o.n_sent, 2);
	assert_string_equal(o.sent[0].peer, "erlmcp@c");
	assert_string_equal(o.sent[1].peer, "erlmcp@b");
	consistency_check_free(r);
	core_fixture_close(&o);
}

TEST(no_result_is_sent_without_majority)
{
	struct core_fixture o;
	struct consistency_check *r = consistency_check_new(1);

	(void)core_fixture_open(&o);
	assert_non_null(r);
	(void)add_round_node(r, "erlmcp@a", SELF, CONSISTENCY_EQUAL);
	(void)add_round_node(r, "erlmcp@b", SECOND, CONSISTENCY_DIVERGED);
	r->reference = 0;
	core_send_check_result(o.core, r);
	assert_int_equal(o.n_sent, 0);
	consistency_check_free(r);
	core_fixture_close(&o);
}
