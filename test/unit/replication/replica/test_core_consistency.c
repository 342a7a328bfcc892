/* Tests for consistency checks in the replica core (which members are queried, which reports are
 * accepted, and timeouts) and for full synchronization. */
#include <stdlib.h>
#include <string.h>

#include "core_fixture.h"
#include "replication/replica/core_internal.h"
#include "replication/store/command.h"
#include "store_digests.h"
#include "testing.h"

enum { PAST_TIMEOUT_US = 31000 * MS };

static const char *const peers[] = {"erlmcp@b", "erlmcp@c"};

/* The captured result of a consistency check or a full synchronization. */
struct completion {
	unsigned calls;
	enum status st;
	bool equal;
	unsigned n_divergent;
	struct resync_report full;
};

static void on_check_done(void *arg, enum status st, const struct consistency_check *r)
{
	struct completion *e = arg;

	e->calls++;
	e->st = st;
	for (size_t i = 0; r != NULL && i < r->n; i++)
		e->n_divergent += r->nodes[i].outcome > CONSISTENCY_EQUAL;
	e->equal = r != NULL && r->equal;
}

static void on_full_sync_done(void *arg, enum status st, const struct resync_report *r)
{
	struct completion *e = arg;

	e->calls++;
	e->st = st;
	if (r != NULL)
		e->full = *r;
}

static enum resync_outcome action_of(const struct completion *e, const char *name)
{
	for (size_t i = 0; i < e->full.n; i++) {
		if (strcmp(e->full.nodes[i].name, name) == 0)
			return e->full.nodes[i].outcome;
	}
	fail_msg("%s is not in the report", name);
	return RESYNC_UNREACHABLE;
}

/* Apply the pending digest checkpoint command and treat both other voters as reachable. Returns the
 * active round. */
static struct consistency_check *apply_checkpoint(struct core_fixture *o)
{
	struct requests *all = &o->core->requests;
	struct request *q = CONTAINER_OF(queue_front(&all->done), struct request, link);
	struct command_header head = header_at(1);
	struct consistency_check *r = o->core->consistency.check;
	struct buf command;
	struct buf result;

	buf_init(&command, COMMAND_MAX);
	buf_init(&result, STORE_RESULT_MAX);
	command_checkpoint(&command, &head);
	assert_int_equal(store_apply(o->core->store, store_index(o->core->store) + 1, command.base,
	                             command.len, &result),
	                 ST_OK);
	free(q->bytes);
	q->bytes = malloc(result.len);
	assert_non_null(q->bytes);
	memcpy(q->bytes, result.base, result.len);
	q->len = result.len;
	q->st = ST_OK;
	buf_close(&command);
	buf_close(&result);
	requests_run_callbacks(all);
	for (size_t i = 0; i < r->n; i++) {
		if (r->nodes[i].self || !r->nodes[i].voter)
			continue;
		r->nodes[i].outcome = CONSISTENCY_WAITING;
		r->nodes[i].raft_id = 0; /* the ID reported for an unknown peer */
	}
	return r;
}

static struct consistency_check *begin_check(struct core_fixture *o, struct completion *e)
{
	memset(e, 0, sizeof *e);
	core_check_consistency(o->core, on_check_done, e);
	return apply_checkpoint(o);
}

/* Offsets that deliver_report() adds to this node's round number, checkpoint index and digest to
 * build a peer's report. All zeros gives a matching report. */
struct report_delta {
	uint64_t round;
	uint64_t index;
	uint64_t digest;
};

static void deliver_report(struct core_fixture *o, const char *peer, struct report_delta delta)
{
	const struct consistency_check *r = o->core->consistency.check;
	struct digest_checkpoint checkpoint = *store_last_checkpoint(o->core->store);
	struct consistency_message m = {.round = delta.round,
	                                .index = checkpoint.index + delta.index};
	struct buf b;

	if (r != NULL)
		m.round += r->number;
	checkpoint.digest += delta.digest;
	buf_init(&b, 65536);
	consistency_encode_report(&b, &m, NULL, 0, &checkpoint);
	core_consistency_receive(o->core, peer, b.base, b.len);
	buf_close(&b);
}

static enum consistency_outcome outcome_of(struct core_fixture *o, const char *name)
{
	return consistency_check_find_node(o->core->consistency.check, name)->outcome;
}

/* Advance the clock by `us` microseconds, but at least 20 ms: first in 1 ms steps so that the scrub
 * can run, then in one jump. */
static void advance_time(struct core_fixture *o, int64_t us)
{
	const int64_t end = o->now_us + us;

	for (unsigned i = 0; i < 20; i++) {
		o->now_us += MS;
		core_consistency_step(o->core, o->now_us);
	}
	if (end > o->now_us)
		o->now_us = end;
	core_consistency_step(o->core, o->now_us);
}

static void start_core(struct core_fixture *o)
{
	(void)core_fixture_open(o);
	o->core->started = true;
}

static void stop_core(struct core_fixture *o)
{
	o->core->started = false;
	core_fixture_close(o);
}

TEST(check_completes_as_soon_as_all_reports_match)
{
	struct core_fixture o;
	struct completion e;

	start_core(&o);
	(void)begin_check(&o, &e);
	deliver_report(&o, peers[0], (struct report_delta){0});
	deliver_report(&o, peers[1], (struct report_delta){0});
	advance_time(&o, 0);
	assert_int_equal(e.calls, 1);
	assert_int_equal(e.st, ST_OK);
	assert_true(e.equal);
	stop_core(&o);
}

TEST(report_with_wrong_round_index_or_sender_is_ignored)
{
	struct core_fixture o;
	struct completion e;

	start_core(&o);
	(void)begin_check(&o, &e);
	deliver_report(&o, peers[0], (struct report_delta){.round = 1});
	deliver_report(&o, peers[0], (struct report_delta){.index = 1});
	deliver_report(&o, "erlmcp@z", (struct report_delta){0});
	assert_int_equal(outcome_of(&o, peers[0]), CONSISTENCY_WAITING);
	advance_time(&o, 0);
	assert_int_equal(e.calls, 0);
	stop_core(&o);
	assert_int_equal(e.st, ST_CLOSED);
}

TEST(duplicate_report_is_ignored)
{
	struct core_fixture o;
	struct completion e;

	start_core(&o);
	(void)begin_check(&o, &e);
	deliver_report(&o, peers[0], (struct report_delta){0});
	deliver_report(&o, peers[0], (struct report_delta){.digest = 5});
	deliver_report(&o, peers[1], (struct report_delta){0});
	advance_time(&o, 0);
	assert_true(e.equal);
	stop_core(&o);
}

TEST(truncated_or_overlong_report_is_ignored)
{
	struct core_fixture o;
	struct completion e;
	struct consistency_message m = {0};
	struct buf b;

	start_core(&o);
	m.round = begin_check(&o, &e)->number;
	m.index = store_last_checkpoint(o.core->store)->index;
	buf_init(&b, 65536);
	consistency_encode_report(&b, &m, NULL, 0, store_last_checkpoint(o.core->store));
	for (size_t len = 0; len < b.len; len += len < 64 ? 1 : 61)
		core_consistency_receive(o.core, peers[0], b.base, len);
	buf_u8(&b, 0);
	core_consistency_receive(o.core, peers[0], b.base, b.len);
	assert_int_equal(outcome_of(&o, peers[0]), CONSISTENCY_WAITING);
	core_consistency_receive(o.core, peers[0], b.base, b.len - 1);
	assert_int_equal(outcome_of(&o, peers[0]), CONSISTENCY_EQUAL);
	buf_close(&b);
	stop_core(&o);
}

TEST(silent_member_times_out_and_its_late_report_is_ignored)
{
	struct core_fixture o;
	struct completion e;

	start_core(&o);
	(void)begin_check(&o, &e);
	deliver_report(&o, peers[0], (struct report_delta){0});
	advance_time(&o, PAST_TIMEOUT_US);
	assert_int_equal(e.calls, 1);
	assert_true(e.equal);
	assert_null(o.core->consistency.check);
	deliver_report(&o, peers[1], (struct report_delta){.round = 1, .digest = 9});
	advance_time(&o, 0);
	assert_int_equal(e.calls, 1);
	assert_int_equal(o.resets, 0);
	stop_core(&o);
}

TEST(divergent_member_is_counted_and_raises_an_alarm)
{
	struct core_fixture o;
	struct completion e;

	start_core(&o);
	(void)begin_check(&o, &e);
	deliver_report(&o, peers[0], (struct report_delta){.digest = 5});
	deliver_report(&o, peers[1], (struct report_delta){0});
	advance_time(&o, 2000 * MS);
	assert_int_equal(e.calls, 1);
	assert_false(e.equal);
	assert_int_equal(e.n_divergent, 1);
	assert_int_equal(o.alarms, 1);
	stop_core(&o);
}

/* Return the number of consistency check messages of the given type that the core has sent. */
static unsigned count_sent(const struct core_fixture *o, enum consistency_message_type type)
{
	unsigned n = 0;

	for (size_t i = 0; i < o->n_sent; i++) {
		struct consistency_message m;

		n += consistency_decode(o->sent[i].bytes + 1,
		                        o->sent[i].len - 1 - MESSAGE_CHECKSUM_BYTES, &m) == ST_OK &&
		     m.type == type;
	}
	return n;
}

static void request_report(struct core_fixture *o, const char *peer, uint64_t round, uint64_t index)
{
	struct buf b;

	buf_init(&b, 256);
	consistency_encode_get_report(&b, round, index);
	core_consistency_receive(o->core, peer, b.base, b.len);
	buf_close(&b);
}

TEST(report_is_sent_after_checkpoint_and_scrub)
{
	struct core_fixture o;
	uint64_t index;

	start_core(&o);
	index = store_index(o.core->store);
	request_report(&o, peers[0], 7, index);
	assert_int_equal(count_sent(&o, CONSISTENCY_MSG_REPORT), 0);
	advance_time(&o, 0);
	assert_int_equal(count_sent(&o, CONSISTENCY_MSG_REPORT), 1);
	request_report(&o, peers[0], 8, index + 1);
	advance_time(&o, 0);
	assert_int_equal(count_sent(&o, CONSISTENCY_MSG_REPORT), 1);
	assert_int_equal(take_checkpoint(o.core->store).result, RESULT_OK);
	advance_time(&o, 0);
	assert_int_equal(count_sent(&o, CONSISTENCY_MSG_REPORT), 2);
	stop_core(&o);
}

TEST(repeated_request_gets_one_report_and_stale_request_expires)
{
	struct core_fixture o;
	uint64_t index;

	start_core(&o);
	index = store_index(o.core->store);
	request_report(&o, peers[0], 7, index);
	request_report(&o, peers[0], 8, index);
	advance_time(&o, 0);
	assert_int_equal(count_sent(&o, CONSISTENCY_MSG_REPORT), 1);
	request_report(&o, peers[1], 9, index + 1);
	advance_time(&o, PAST_TIMEOUT_US);
	assert_int_equal(take_checkpoint(o.core->store).result, RESULT_OK);
	advance_time(&o, 0);
	assert_int_equal(count_sent(&o, CONSISTENCY_MSG_REPORT), 1);
	stop_core(&o);
}

/* --- Synchronization status ------------------------------------------------------------------ */

TEST(sync_state_is_unknown_without_quorum_confirmation)
{
	struct sync_report r = {.commit = 9, .n = 1};
	struct sync_node node = {.name = "erlmcp@a", .queried = true, .replied = true};
	struct sync_summary x;

	node.progress.applied = 9;
	sync_summarize(&r, &node, &x);
	assert_string_equal(x.state, "in_sync");
	assert_true(x.known);
	node.not_storing = true;
	sync_summarize(&r, &node, &x);
	assert_string_equal(x.state, "not_storing");
	r.unconfirmed_us = 1;
	sync_summarize(&r, &node, &x);
	assert_string_equal(x.state, "unknown");
	assert_false(x.known);
	node.leader = true;
	sync_summarize(&r, &node, &x);
	assert_string_equal(x.state, "unknown");
	/* A node knows its own snapshot download progress even without a quorum. */
	node.progress.fetch_index = 7;
	sync_summarize(&r, &node, &x);
	assert_string_equal(x.state, "fetching");
	assert_true(x.known);
	node.replied = false;
	sync_summarize(&r, &node, &x);
	assert_string_equal(x.state, "silent");
}

/* --- Full synchronization -------------------------------------------------------------------- */

static void begin_full_sync(struct core_fixture *o, struct completion *e, uint64_t digest)
{
	memset(e, 0, sizeof *e);
	core_resync(o->core, on_full_sync_done, e);
	(void)apply_checkpoint(o);
	deliver_report(o, peers[0], (struct report_delta){.digest = digest});
	deliver_report(o, peers[1], (struct report_delta){0});
	advance_time(o, 2000 * MS);
}

TEST(full_sync_of_equal_members_ends_after_one_check)
{
	struct core_fixture o;
	struct completion e;

	start_core(&o);
	begin_full_sync(&o, &e, 0);
	assert_int_equal(e.calls, 1);
	assert_int_equal(action_of(&e, peers[0]), RESYNC_VERIFIED);
	assert_int_equal(action_of(&e, "erlmcp@a"), RESYNC_VERIFIED);
	assert_int_equal(action_of(&e, "erlmcp@d"), RESYNC_UNREACHABLE);
	stop_core(&o);
}

TEST(full_sync_waits_for_resyncing_member_until_timeout)
{
	struct core_fixture o;
	struct completion e;

	start_core(&o);
	begin_full_sync(&o, &e, 5);
	assert_int_equal(e.calls, 0);
	advance_time(&o, RESYNC_TIMEOUT_US / 2);
	assert_int_equal(e.calls, 0);
	advance_time(&o, RESYNC_TIMEOUT_US);
	assert_int_equal(e.calls, 1);
	assert_int_equal(e.st, ST_OK);
	assert_true(e.full.timed_out);
	assert_int_equal(action_of(&e, peers[0]), RESYNC_IN_PROGRESS);
	assert_int_equal(action_of(&e, peers[1]), RESYNC_VERIFIED);
	stop_core(&o);
}

TEST(pending_full_sync_fails_when_the_node_stops)
{
	struct core_fixture o;
	struct completion e;

	start_core(&o);
	begin_full_sync(&o, &e, 5);
	assert_int_equal(e.calls, 0);
	stop_core(&o);
	assert_int_equal(e.calls, 1);
	assert_int_equal(e.st, ST_CLOSED);
}
