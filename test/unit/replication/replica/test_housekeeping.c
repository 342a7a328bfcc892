/* Tests for background maintenance of the store. They run in virtual time, with a fake Raft view
 * and a real store. */
#include "replication/replica/housekeeping.h"

#include <stdlib.h>
#include <string.h>

#include "replication/store/command.h"
#include "replication/store/objects.h"
#include "support/state.h"
#include "testing.h"

enum { SELF = 1, OTHER = 2, THIRD = 3, SECOND_US = 1000000 };
enum { ORIGIN_BASE = 100 }; /* member n has origin ID ORIGIN_BASE + n */

struct fixture {
	struct housekeeping housekeeping;
	struct store *store;
	struct raft_view raft;
	int64_t now_us;
	uint64_t index;
	uint64_t seq;
	uint32_t peer_version; /* highest state version that the peers support */
	struct store_limits limits;
};

static struct fixture *fixture_new(void)
{
	struct fixture *w = calloc(1, sizeof *w);
	unsigned i;

	assert_non_null(w);
	assert_int_equal(test_store_new(&w->store), ST_OK);
	housekeeping_init(&w->housekeeping);
	w->peer_version = STATE_VERSION_FIRST;
	w->now_us = 1000 * (int64_t)SECOND_US;
	w->index = 1;
	w->raft = (struct raft_view){.started = true,
	                             .role = ROLE_LEADER,
	                             .self_id = SELF,
	                             .leader_id = SELF,
	                             .term = 5,
	                             .term_committed = true,
	                             .config_committed = true,
	                             .n_members = 3,
	                             .n_voters = 3};
	for (i = 0; i < 3; i++)
		w->raft.members[i].id = i + 1;
	return w;
}

static void fixture_free(struct fixture *w)
{
	store_free(w->store);
	free(w);
}

static struct housekeeping_view make_view(struct fixture *w)
{
	const struct housekeeping_view v = {.now_us = w->now_us,
	                                    .log_ms = w->now_us / 1000,
	                                    .raft = &w->raft,
	                                    .store = w->store,
	                                    .limits = w->limits};

	return v;
}

static struct store_reply apply(struct fixture *w, const struct buf *b)
{
	struct store_reply reply;
	struct buf result;

	buf_init(&result, STORE_RESULT_MAX);
	assert_int_equal(buf_status(b), ST_OK);
	assert_int_equal(store_apply(w->store, ++w->index, b->base, b->len, &result), ST_OK);
	assert_int_equal(store_result_decode(result.base, result.len, &reply), ST_OK);
	buf_close(&result);
	return reply;
}

static struct command_header next_header(struct fixture *w)
{
	const struct command_header h = {.origin = {ORIGIN_BASE + SELF, ++w->seq},
	                                 .now_ms = w->now_us / 1000};

	return h;
}

static struct session_id make_id(unsigned n)
{
	struct session_id id = {{0}};

	id.bytes[0] = (uint8_t)(n >> 8);
	id.bytes[15] = (uint8_t)n;
	return id;
}

static void create_session(struct fixture *w, unsigned n, uint64_t ttl_ms)
{
	const struct session_attrs a = {.ttl_ms = ttl_ms};
	const struct session_id id = make_id(n);
	const struct command_header h = next_header(w);
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_create(&b, &h, &id, &a);
	assert_int_equal(apply(w, &b).result, RESULT_OK);
	buf_close(&b);
}

static bool session_exists(struct fixture *w, unsigned n)
{
	const struct session_id id = make_id(n);
	struct session_view v;

	return store_get_session(w->store, &id, &v) == ST_OK;
}

/* Run one loop iteration, applying every housekeeping command that is due. Returns the number of
 * commands applied. */
static unsigned run_once(struct fixture *w)
{
	const struct housekeeping_view v = make_view(w);
	enum background_job background_job;
	unsigned n = 0;

	while (housekeeping_next_job(&w->housekeeping, &v, &background_job)) {
		const struct command_header h = next_header(w);
		struct buf b;

		buf_init(&b, COMMAND_MAX);
		housekeeping_encode_job(&w->housekeeping, background_job, &h, &b);
		assert_int_equal(apply(w, &b).result, RESULT_OK);
		buf_close(&b);
		w->housekeeping.in_flight[background_job] = false;
		n++;
	}
	return n;
}

static void receive_presence(struct fixture *w, uint64_t member, uint32_t version)
{
	const struct presence p = {.version = version};

	housekeeping_on_presence(&w->housekeeping, &w->raft, member, &p, w->now_us);
}

/* Advance virtual time by the given number of seconds, running housekeeping every 250 ms. The
 * second and third members report their presence once per second, unless their argument is 0.
 * Returns the number of commands applied. */
static unsigned run_for(struct fixture *w, unsigned seconds, uint64_t second, uint64_t third)
{
	unsigned n = 0;
	unsigned i;

	for (i = 0; i < 4 * seconds; i++) {
		w->now_us += SECOND_US / 4;
		if (i % 4 == 0 && second != 0)
			receive_presence(w, OTHER, w->peer_version);
		if (i % 4 == 0 && third != 0)
			receive_presence(w, THIRD, w->peer_version);
		n += run_once(w);
	}
	return n;
}

TEST(only_idle_sessions_with_ttl_expire)
{
	struct fixture *w = fixture_new();
	const struct session_id used = make_id(2);
	unsigned i;

	create_session(w, 1, 10000);
	create_session(w, 2, 10000);
	create_session(w, 3, 0);
	for (i = 0; i < 20; i++) {
		assert_true(housekeeping_touch(&w->housekeeping, &used, w->now_us));
		(void)run_for(w, 1, ORIGIN_BASE + OTHER, ORIGIN_BASE + THIRD);
		if (i < 9)
			assert_true(session_exists(w, 1));
	}
	assert_false(session_exists(w, 1));
	assert_true(session_exists(w, 2));
	(void)run_for(w, 20, ORIGIN_BASE + OTHER, ORIGIN_BASE + THIRD);
	assert_false(session_exists(w, 2));
	assert_true(session_exists(w, 3));
	fixture_free(w);
}

TEST(session_activity_is_batched_once_per_second)
{
	struct fixture *w = fixture_new();
	unsigned i;
	unsigned k;

	for (k = 0; k < 100; k++) {
		for (i = 0; i < 1000; i++) {
			const struct session_id id = make_id(i);

			assert_true(housekeeping_touch(&w->housekeeping, &id, w->now_us));
		}
	}
	assert_int_equal(w->housekeeping.n_touched, 1000);
	assert_int_equal(run_once(w), 0);
	assert_int_equal(run_for(w, 1, 0, 0), 1);
	assert_int_equal(run_for(w, 5, 0, 0), 0);
	fixture_free(w);
}

TEST(full_touch_batch_is_sent_immediately)
{
	struct fixture *w = fixture_new();
	struct session_id id = make_id(0);
	unsigned i;

	for (i = 0; i < TOUCH_BATCH_MAX; i++) {
		id = make_id(i);
		assert_true(housekeeping_touch(&w->housekeeping, &id, w->now_us));
	}
	id = make_id(TOUCH_BATCH_MAX);
	assert_false(housekeeping_touch(&w->housekeeping, &id, w->now_us));
	assert_int_equal(run_once(w), 1);
	assert_true(housekeeping_touch(&w->housekeeping, &id, w->now_us));
	fixture_free(w);
}

TEST(only_established_leader_expires_sessions)
{
	struct fixture *w = fixture_new();

	create_session(w, 1, 1000);
	w->raft.role = ROLE_FOLLOWER;
	w->raft.leader_id = OTHER;
	assert_int_equal(run_for(w, 60, 0, 0), 0);
	assert_true(session_exists(w, 1));
	w->raft.role = ROLE_LEADER;
	w->raft.term_committed = false;
	assert_int_equal(run_for(w, 60, 0, 0), 0);
	w->raft.term_committed = true;
	assert_int_equal(run_for(w, 5, 0, 0), 1);
	assert_false(session_exists(w, 1));
	fixture_free(w);
}

TEST(large_expiry_is_split_across_commands)
{
	struct fixture *w = fixture_new();
	unsigned i;

	for (i = 0; i < EXPIRE_BATCH_MAX + 10; i++)
		create_session(w, i, 1000);
	assert_true(run_for(w, 10, 0, 0) >= 2);
	assert_int_equal(store_session_count(w->store), 0);
	fixture_free(w);
}

/* State versions after the first simulate future releases. */
TEST(state_upgrade_waits_for_all_members)
{
	struct fixture *w = fixture_new();

	store_set_max_version(w->store, 2);
	w->peer_version = 2;
	assert_int_equal(run_for(w, 10, ORIGIN_BASE + OTHER, 0), 0);
	receive_presence(w, THIRD, 1);
	receive_presence(w, OTHER, 2);
	assert_int_equal(run_once(w), 0);
	/* The third member is upgraded, but by then the second member's report is stale. */
	w->now_us += HOUSEKEEPING_PRESENCE_TTL_US + 1;
	receive_presence(w, THIRD, 2);
	assert_int_equal(run_once(w), 0);
	receive_presence(w, OTHER, 2);
	assert_int_equal(run_once(w), 1);
	assert_int_equal(store_version(w->store), 2);
	assert_int_equal(run_for(w, 10, ORIGIN_BASE + OTHER, ORIGIN_BASE + THIRD), 0);
	fixture_free(w);
}

TEST(state_is_upgraded_to_highest_common_version)
{
	struct fixture *w = fixture_new();

	store_set_max_version(w->store, 3);
	receive_presence(w, THIRD, 2);
	receive_presence(w, OTHER, 3);
	assert_int_equal(run_once(w), 1);
	assert_int_equal(store_version(w->store), 2);
	receive_presence(w, THIRD, 3);
	/* The leader itself does not support version 3 yet. */
	store_set_max_version(w->store, 2);
	assert_int_equal(run_once(w), 0);
	store_set_max_version(w->store, 3);
	assert_int_equal(run_once(w), 1);
	assert_int_equal(store_version(w->store), 3);
	fixture_free(w);
}

TEST(leader_settings_become_store_limits)
{
	struct fixture *w = fixture_new();
	struct store_usage usage;

	(void)run_for(w, 3, ORIGIN_BASE + OTHER, ORIGIN_BASE + THIRD);
	w->limits = (struct store_limits){.session_bytes = SESSION_BYTES_MAX};
	assert_int_equal(run_once(w), 1);
	store_usage(w->store, &usage);
	assert_int_equal(usage.limits.session_bytes, SESSION_BYTES_MAX);
	assert_int_equal(usage.limits.value_bytes, VALUE_BYTES_MAX);
	assert_int_equal(run_once(w), 0);
	fixture_free(w);
}

static struct fixture *fixture_new_unversioned(void)
{
	struct fixture *w = fixture_new();

	store_free(w->store);
	assert_int_equal(store_new(&w->store), ST_OK);
	return w;
}

/* Members report their presence as soon as they know the leader, which is before any entry of its
 * term is committed. */
TEST(new_cluster_gets_version_once_all_members_report)
{
	struct fixture *w = fixture_new_unversioned();

	w->raft.term_committed = false;
	assert_int_equal(run_once(w), 0);
	receive_presence(w, OTHER, STATE_VERSION_OLDEST);
	receive_presence(w, THIRD, STATE_VERSION_FIRST); /* too old to hold the cluster back */
	assert_int_equal(run_once(w), 0);
	w->raft.term_committed = true;
	assert_int_equal(run_once(w), 1);
	assert_int_equal(store_version(w->store), STATE_VERSION_OLDEST);
	fixture_free(w);
}

TEST(new_cluster_stops_waiting_for_unreachable_member)
{
	struct fixture *w = fixture_new_unversioned();

	assert_int_equal(run_for(w, HOUSEKEEPING_SETTLE_US / SECOND_US, ORIGIN_BASE + OTHER, 0), 0);
	assert_int_equal(run_for(w, 1, ORIGIN_BASE + OTHER, 0), 1);
	assert_int_equal(store_version(w->store), STATE_VERSION_OLDEST);
	fixture_free(w);
}

TEST(log_clock_is_recorded_while_idle)
{
	struct fixture *w = fixture_new();

	/* The log clock is not recorded while no session can expire. */
	assert_int_equal(run_for(w, 60, ORIGIN_BASE + OTHER, ORIGIN_BASE + THIRD), 0);
	create_session(w, 1, 3600000);
	assert_int_equal(run_for(w, 60, ORIGIN_BASE + OTHER, ORIGIN_BASE + THIRD),
	                 60000 / HOUSEKEEPING_CLOCK_MAX_MS);
	assert_true(w->now_us / 1000 - store_time_ms(w->store) < HOUSEKEEPING_CLOCK_MAX_MS);
	fixture_free(w);
}

/* A new leader must record the log clock early. Otherwise sessions would never expire if every
 * leader lasted less than ten seconds. */
TEST(frequent_elections_lose_at_most_half_of_log_time)
{
	struct fixture *w = fixture_new();
	int64_t since_ms;

	create_session(w, 1, 3600000);
	for (unsigned i = 0; i < 10; i++) {
		w->raft.term++;
		since_ms = w->now_us / 1000;
		(void)run_for(w, 5, ORIGIN_BASE + OTHER, ORIGIN_BASE + THIRD);
		assert_true(store_time_ms(w->store) - since_ms >= 2000);
	}
	fixture_free(w);
}

TEST(presence_is_sent_every_second_and_on_leader_change)
{
	struct fixture *w = fixture_new();
	struct housekeeping_view v = make_view(w);

	assert_false(
	    housekeeping_poll_announce(&w->housekeeping, &v)); /* this node is the leader */
	w->raft.role = ROLE_FOLLOWER;
	w->raft.leader_id = OTHER;
	assert_true(housekeeping_poll_announce(&w->housekeeping, &v));
	assert_false(housekeeping_poll_announce(&w->housekeeping, &v));
	assert_true(housekeeping_deadline_us(&w->housekeeping, &w->raft) ==
	            w->now_us + HOUSEKEEPING_ANNOUNCE_US);
	v.now_us += HOUSEKEEPING_ANNOUNCE_US;
	assert_true(housekeeping_poll_announce(&w->housekeeping, &v));
	w->raft.leader_id = THIRD;
	assert_true(housekeeping_poll_announce(&w->housekeeping, &v));
	w->raft.leader_id = 0;
	assert_false(housekeeping_poll_announce(&w->housekeeping, &v));
	fixture_free(w);
}
