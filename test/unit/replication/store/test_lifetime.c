/* Lifetimes of keys, streams and events, and cutting expendable events. */
#include <string.h>

#include "replication/store/expiry.h"
#include "replication/store/objects.h"
#include "steps.h"
#include "support/state.h"
#include "testing.h"

enum { JOURNAL = STREAM_JOURNAL_BIT, LARGE_BYTES = 60000, HOUR_MS = 3600000 };

static struct store *store;

static int setup(void **state)
{
	(void)state;
	store = new_store();
	return 0;
}

static int setup_upgraded(void **state)
{
	return setup(state) || upgrade(store, STATE_VERSION_LIFETIMES).result != RESULT_OK;
}

static int teardown(void **state)
{
	(void)state;
	store_free(store);
	return 0;
}

TEST_FIXTURE(setup_upgraded, teardown);

static void create_for(unsigned number, const char *principal, uint64_t ttl_ms)
{
	const struct session_attrs attrs = {.principal = (const uint8_t *)principal,
	                                    .principal_len = strlen(principal),
	                                    .ttl_ms = ttl_ms};

	assert_int_equal(create(store, number, &attrs).result, RESULT_OK);
}

static struct store_reply run(struct buf *command)
{
	const struct store_reply reply = apply(store, command);

	buf_close(command);
	return reply;
}

static uint8_t content[LARGE_BYTES]; /* of each event */

static void encode_append(struct buf *b, unsigned number, uint32_t stream, size_t len,
                          struct lifetime lifetime)
{
	const struct command_fields fields = {.numbers = {stream}, .strings = {{content, len}}};
	const struct session_id id = make_id(number);
	struct command_header head = header_at(0);

	head.lifetime = lifetime;
	buf_init(b, COMMAND_MAX);
	command_fields(b, &head, COMMAND_APPEND, &id, &fields);
}

static struct store_reply append(unsigned number, uint32_t stream, size_t len,
                                 enum lifetime_kind kind, uint64_t value)
{
	struct buf b;

	encode_append(&b, number, stream, len, (struct lifetime){kind, value});
	return run(&b);
}

/* Continue on a copy that has been through a snapshot. */
static void reload(void)
{
	struct store *copy = test_store_copy(store);

	store_free(store);
	store = copy;
}

/* Do what the leader does at a time on the log clock. */
static void sweep(int64_t now_ms)
{
	const struct command_header head = header_at(now_ms);
	struct expiry_scan scan = {.pos = 0};
	struct expiry due[16];
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_expire(&b, &head, due, store_scan_expired(store, &scan, now_ms, SIZE_MAX, due, 16));
	assert_int_equal(run(&b).result, RESULT_OK);
	reload();
}

/* Return the stream, with ID 0 if it does not exist. */
static struct stream_view stream_of(unsigned number, uint32_t id)
{
	const struct session_id session = make_id(number);
	const struct streams *streams = store_streams(store, &session);
	struct stream_view view;

	if (streams == NULL || streams_get(streams, id, &view) != ST_OK)
		return (struct stream_view){.id = 0};
	return view;
}

static bool has_session(unsigned number)
{
	const struct session_id id = make_id(number);
	struct session_view view;

	return store_get_session(store, &id, &view) == ST_OK;
}

static bool has_key(struct session_id id, const char *key)
{
	struct value_view view;

	return store_get_value_view(store, &id, (const uint8_t *)key, strlen(key), &view) == ST_OK;
}

TEST(keys_expire_in_a_session_that_is_in_use)
{
	const struct command_key brief = make_key("brief");
	const struct command_key renewed = make_key("renewed");
	const struct command_key lasting = make_key("lasting");
	struct command_header head = header_at(1000);

	create_for(1, "", 0);
	head.lifetime = (struct lifetime){LIFETIME_RENEWABLE, 5000};
	assert_int_equal(put_with_header(store, &head, 1, &brief).result, RESULT_OK);
	head.origin.seq = ++steps_seq;
	assert_int_equal(put_with_header(store, &head, 1, &renewed).result, RESULT_OK);
	head.origin.seq = ++steps_seq;
	head.now_ms = 4000;
	assert_int_equal(put_with_header(store, &head, 1, &renewed).result, RESULT_OK);
	assert_int_equal(put_key(store, 1, &lasting).result, RESULT_OK);
	sweep(5999);
	assert_true(has_key(make_id(1), "brief"));
	sweep(6000);
	assert_true(!has_key(make_id(1), "brief") && has_key(make_id(1), "renewed"));
	sweep(9000);
	assert_true(!has_key(make_id(1), "renewed") && has_key(make_id(1), "lasting"));
	assert_true(store_next_expiry(store) == INT64_MAX);
}

TEST(later_appends_change_a_lifetime_until_it_is_final)
{
	create_for(1, "token", 0);
	(void)append(1, JOURNAL, 1, LIFETIME_AT_LEAST, 50000);
	(void)append(1, JOURNAL, 1, LIFETIME_AT_LEAST, 20000);
	(void)append(1, JOURNAL, 1, LIFETIME_NONE, 0);
	assert_int_equal(stream_of(1, JOURNAL).expires_ms, 51000);
	(void)append(1, JOURNAL, 1, LIFETIME_RENEWABLE, 20000);
	assert_int_equal(stream_of(1, JOURNAL).expires_ms, 21000);
	(void)append(1, JOURNAL, 1, LIFETIME_FINAL, 10000);
	reload();
	(void)append(1, JOURNAL, 1, LIFETIME_AT_LEAST, 50000);
	sweep(10999);
	assert_int_equal(stream_of(1, JOURNAL).id, JOURNAL);
	sweep(11000);
	assert_true(stream_of(1, JOURNAL).id == 0 && has_session(1));
}

TEST(events_expire_but_keep_their_numbers)
{
	create_for(1, "token", 0);
	(void)append(1, 1, 1, LIFETIME_NONE, 0);
	(void)append(1, 1, 1, LIFETIME_EVENT, 1000);
	(void)append(1, 1, 1, LIFETIME_EVENT, 2000);
	sweep(2000);
	assert_int_equal(stream_of(1, 1).first, 3);
	sweep(3000);
	assert_int_equal(stream_of(1, 1).first, 4);
	assert_int_equal(append(1, 1, 1, LIFETIME_NONE, 0).detail, 4);
}

TEST(internal_session_lasts_as_long_as_its_journal)
{
	create_for(1, "internal:token", 2000);
	(void)append(1, JOURNAL, 1, LIFETIME_AT_LEAST, 50000);
	sweep(40000);
	assert_true(has_session(1));
	(void)append(1, JOURNAL, 1, LIFETIME_FINAL, 1000);
	sweep(41000);
	assert_false(has_session(1));
}

TEST_WITH(version_1_takes_only_commands_without_a_lifetime, setup, teardown)
{
	create_for(1, "token", 0);
	assert_int_equal(append(1, JOURNAL, 1, LIFETIME_FINAL, 1).result, RESULT_UNSUPPORTED);
	assert_int_equal(append(1, JOURNAL, 1, LIFETIME_NONE, 0).result, RESULT_OK);
	assert_int_equal(stream_of(1, JOURNAL).expires_ms, 0);
}

TEST_WITH(upgrade_leaves_the_streams_of_applications_alone, setup, teardown)
{
	create_for(1, "token", 0);
	create_for(2, "application", 0);
	(void)append(1, JOURNAL, 1, LIFETIME_NONE, 0);
	(void)append(1, 1, 1, LIFETIME_NONE, 0);
	(void)append(2, JOURNAL, 1, LIFETIME_NONE, 0);
	assert_int_equal(upgrade(store, STATE_VERSION_LIFETIMES).result, RESULT_OK);
	(void)append(1, JOURNAL + 1, 1, LIFETIME_NONE, 0); /* sent before the upgrade */
	sweep(HOUR_MS);
	assert_true(stream_of(1, JOURNAL).id != 0 && stream_of(1, JOURNAL + 1).id != 0);
	sweep(2 * (int64_t)HOUR_MS);
	assert_true(stream_of(1, JOURNAL).id == 0 && stream_of(1, JOURNAL + 1).id == 0);
	assert_true(stream_of(1, 1).id != 0 && stream_of(1, 1).bytes == 0);
	assert_int_equal(stream_of(2, JOURNAL).bytes, 1);
}

/* --- Expendable events ----------------------------------------------------------------------- */

static void set_limits(struct store_limits limits)
{
	const struct command_header head = header_at(0);
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_limits(&b, &head, &limits);
	assert_int_equal(run(&b).result, RESULT_OK);
}

static void add_result(unsigned number, uint32_t stream, bool delivered)
{
	struct store_reply reply = append(number, stream, 0, LIFETIME_AT_LEAST, 1000);

	assert_int_equal(reply.result, RESULT_OK);
	reply = append(number, stream, LARGE_BYTES, LIFETIME_FINAL, 1000);
	assert_int_equal(reply.result, RESULT_OK);
	if (delivered)
		assert_int_equal(
		    append(number, stream, 1, LIFETIME_EXPENDABLE, reply.detail).result, RESULT_OK);
}

static bool is_cut(unsigned number, uint32_t stream)
{
	return stream_of(number, stream).bytes == EVENT_STUB_BYTES + 1;
}

TEST(full_store_cuts_the_oldest_delivered_result)
{
	struct store_usage usage;

	set_limits((struct store_limits){.bytes = 4 * LARGE_BYTES + 10000});
	for (unsigned number = 1; number <= 7; number++)
		create_for(number, "token", 0);
	add_result(1, JOURNAL, false);
	add_result(4, JOURNAL, true);
	add_result(2, JOURNAL, true);
	add_result(3, JOURNAL, false);
	reload();
	add_result(5, JOURNAL, false);
	assert_true(is_cut(4, JOURNAL) && !is_cut(2, JOURNAL));
	add_result(6, JOURNAL, false);
	assert_true(is_cut(2, JOURNAL));
	assert_int_equal(store_result_count(store, RESULT_STORE_LIMIT), 0);
	assert_int_equal(append(7, JOURNAL, LARGE_BYTES, LIFETIME_FINAL, 1000).result,
	                 RESULT_STORE_LIMIT);
	assert_int_equal(stream_of(1, JOURNAL).bytes, LARGE_BYTES);
	store_usage(store, &usage);
	assert_true(usage.expendable_bytes == 0 && usage.events_cut == 2);
	reload();
}

TEST(principal_at_its_limit_gives_up_only_its_own_results)
{
	set_limits((struct store_limits){.principal_bytes = (uint64_t)3 * LARGE_BYTES});
	create_for(1, "other", 0);
	create_for(2, "token", 0);
	create_for(3, "internal:token", 0);
	add_result(1, JOURNAL, true);
	add_result(3, JOURNAL, true);
	add_result(2, JOURNAL, true);
	add_result(2, JOURNAL + 1, true);
	assert_true(!is_cut(1, JOURNAL) && is_cut(3, JOURNAL) && !is_cut(2, JOURNAL));
	sweep(2000); /* the marks go with their streams and sessions */
	assert_true(store->expendable_bytes == 0 && queue_empty(&store->expendable));
}

TEST(full_session_gives_up_only_its_own_results)
{
	set_limits((struct store_limits){.session_bytes = SESSION_BYTES_MIN});
	create_for(1, "token", 0);
	create_for(2, "token", 0);
	add_result(1, JOURNAL, true);
	for (uint32_t i = 20; i > 0; i--)
		add_result(2, JOURNAL + i, true);
	assert_true(!is_cut(1, JOURNAL) && is_cut(2, JOURNAL + 20) && !is_cut(2, JOURNAL + 1));
}

TEST(small_or_missing_events_are_not_expendable)
{
	create_for(1, "token", 0);
	(void)append(1, JOURNAL, LARGE_BYTES, LIFETIME_AT_LEAST, 1000);
	(void)append(1, JOURNAL, EXPENDABLE_BYTES_MIN, LIFETIME_FINAL, 1000);
	assert_int_equal(append(1, JOURNAL, 1, LIFETIME_EXPENDABLE, 2).result, RESULT_OK);
	assert_int_equal(append(1, JOURNAL, 1, LIFETIME_EXPENDABLE, 99).result, RESULT_OK);
	assert_int_equal(store->expendable_bytes, 0);
}

TEST(large_request_goes_with_its_whole_stream)
{
	set_limits((struct store_limits){.bytes = LARGE_BYTES + 10000});
	create_for(1, "token", 0);
	create_for(2, "token", 0);
	(void)append(1, JOURNAL, LARGE_BYTES, LIFETIME_AT_LEAST, 1000);
	(void)append(1, JOURNAL, 1, LIFETIME_RENEWABLE, 1000);
	(void)append(1, JOURNAL, 1, LIFETIME_DISPOSABLE, 2);
	reload();
	add_result(2, JOURNAL, false);
	assert_int_equal(stream_of(1, JOURNAL).id, 0);
	reload();
}

/* Append an event of each type in types, as at state version 1. An END event is large. */
static void add_old_journal(unsigned number, uint32_t stream, const char *types)
{
	for (; *types != '\0'; types++) {
		content[0] = (uint8_t)*types;
		(void)append(number, stream, *types == 'e' ? LARGE_BYTES : 10, LIFETIME_NONE, 0);
	}
	content[0] = 0;
}

TEST_WITH(upgrade_lets_finished_calls_make_room_and_expire, setup, teardown)
{
	for (unsigned number = 1; number <= 8; number++)
		create_for(number, "token", 0);
	add_old_journal(7, JOURNAL, "bet");
	add_old_journal(1, JOURNAL, "bet");
	add_old_journal(2, JOURNAL, "be");
	add_old_journal(3, JOURNAL, "ble");
	add_old_journal(4, JOURNAL, "b");
	set_limits((struct store_limits){.bytes = 4 * LARGE_BYTES + 10000});
	assert_int_equal(upgrade(store, STATE_VERSION_LIFETIMES).result, RESULT_OK);
	add_result(5, JOURNAL, false);
	assert_true(stream_of(7, JOURNAL).bytes < LARGE_BYTES); /* the lower session ID */
	reload();
	add_result(6, JOURNAL, false);
	assert_true(stream_of(1, JOURNAL).bytes < LARGE_BYTES);
	assert_int_equal(append(8, JOURNAL, LARGE_BYTES, LIFETIME_FINAL, 1).result,
	                 RESULT_STORE_LIMIT);
	sweep(300000);
	assert_true(stream_of(2, JOURNAL).id != 0);
	sweep(301000);
	assert_true(stream_of(2, JOURNAL).id == 0 && stream_of(1, JOURNAL).id == 0);
	assert_true(stream_of(3, JOURNAL).id != 0 && stream_of(4, JOURNAL).id != 0);
}

TEST(final_event_can_be_expendable_itself)
{
	create_for(1, "token", 0);
	(void)append(1, JOURNAL, 1, LIFETIME_AT_LEAST, HOUR_MS);
	assert_int_equal(append(1, JOURNAL, LARGE_BYTES, LIFETIME_FINAL_EXPENDABLE, 1000).result,
	                 RESULT_UNSUPPORTED);
	assert_int_equal(upgrade(store, STATE_VERSION_0_12).result, RESULT_OK);
	assert_int_equal(append(1, JOURNAL, LARGE_BYTES, LIFETIME_FINAL_EXPENDABLE, 1000).result,
	                 RESULT_OK);
	reload();
	assert_true(stream_of(1, JOURNAL).is_final);
	assert_int_equal(store->expendable_bytes, LARGE_BYTES - EVENT_STUB_BYTES);
	sweep(HOUR_MS / 2);
	assert_int_equal(stream_of(1, JOURNAL).id, 0);
}

static struct store_reply append_after(uint64_t last_event)
{
	const struct command_fields fields = {.numbers = {JOURNAL}, .strings = {{content, 1}}};
	const struct session_id id = make_id(1);
	struct command_header head = header_at(0);
	struct buf b = buf_with_limit(COMMAND_MAX);

	head.guards = GUARD_LAST_EVENT;
	head.last_event = last_event;
	head.lifetime = (struct lifetime){LIFETIME_FINAL, 1000};
	command_fields(&b, &head, COMMAND_APPEND, &id, &fields);
	return run(&b);
}

TEST(conditional_append_follows_only_the_expected_event)
{
	create_for(1, "token", 0);
	assert_int_equal(append_after(0).result, RESULT_UNSUPPORTED);
	assert_int_equal(upgrade(store, STATE_VERSION_0_12).result, RESULT_OK);
	assert_int_equal(append_after(1).result, RESULT_NO_STREAM);
	assert_int_equal(append_after(0).detail, 1);
	assert_int_equal(append_after(0).result, RESULT_CONFLICT);
	assert_int_equal(append_after(1).detail, 2);
	assert_int_equal(append_after(1).result, RESULT_CONFLICT);
	assert_int_equal(append_after(1).detail, 2);

	/* A late append neither creates the stream again nor reaches its successor. */
	sweep(HOUR_MS);
	assert_int_equal(append_after(2).result, RESULT_NO_STREAM);
	assert_int_equal(append_after(0).detail, 3);
	assert_int_equal(append_after(2).result, RESULT_NO_STREAM);
}
