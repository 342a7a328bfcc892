/* Tests for individual store commands and their result codes. */
#include <stdio.h>
#include <string.h>

#include "replication/store/digest_checkpoint.h"
#include "replication/store/expiry.h"
#include "replication/store/limits.h"
#include "replication/store/snapshot.h"
#include "steps.h"
#include "store_digests.h"
#include "testing.h"

static const struct session_attrs default_attrs;

TEST(new_store_rejects_commands_until_version_is_set)
{
	const uint32_t next = state_version_newest + 1; /* simulates a future release */
	const struct command_key key = make_key("k");
	struct command_header h = header_at(1);
	uint64_t index;
	struct store *s;

	assert_int_equal(store_new(&s), ST_OK);
	assert_int_equal(create_with_header(s, &h, 1, &default_attrs).result, RESULT_UNSUPPORTED);
	assert_int_equal(take_checkpoint(s).result, RESULT_UNSUPPORTED);
	assert_null(store_last_checkpoint(s));
	assert_int_equal(upgrade(s, STATE_VERSION_NONE).result, RESULT_UNSUPPORTED);
	assert_int_equal(store_unsupported_version(s), 0);
	/* Once a version is set, commands are accepted, including the one rejected above. */
	assert_int_equal(upgrade(s, STATE_VERSION_FIRST).result, RESULT_OK);
	assert_int_equal(create_with_header(s, &h, 1, &default_attrs).result, RESULT_OK);
	/* An unsupported version is recorded, but the store keeps its current version. */
	assert_int_equal(upgrade(s, next).result, RESULT_UNSUPPORTED);
	assert_int_equal(store_unsupported_version(s), next);
	assert_int_equal(store_version(s), STATE_VERSION_FIRST);
	store_free(s);

	s = new_store();
	store_set_max_version(s, next);
	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	index = store_index(s);
	assert_true(upgrade(s, next).detail == next);
	assert_int_equal(store_version(s), next);
	assert_int_equal(put_key(s, 1, &key).result, RESULT_OK);
	assert_true(store_index(s) == index + 2);
	/* The version is never downgraded. */
	assert_true(upgrade(s, STATE_VERSION_FIRST).detail == next);
	store_free(s);
}

TEST(compare_and_set_requires_expected_revision)
{
	struct store *s = new_store();
	struct command_key key = make_key("k");
	struct store_reply reply;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	key.conditional = true;
	key.expected = 5;
	reply = put_key(s, 1, &key);
	assert_int_equal(reply.result, RESULT_CONFLICT);
	assert_true(reply.detail == 0);
	key.expected = 0;
	reply = put_key(s, 1, &key);
	assert_int_equal(reply.result, RESULT_OK);
	key.expected = reply.revision;
	reply = put_key(s, 1, &key);
	assert_int_equal(reply.result, RESULT_OK);
	/* The expected revision is now stale, and the conflict reports the current one. */
	assert_true(put_key(s, 1, &key).detail == reply.revision);
	assert_int_equal(unset_key(s, 1, &key).result, RESULT_CONFLICT);
	key.expected = 0;
	assert_int_equal(put_key(s, 1, &key).result, RESULT_CONFLICT);
	key.expected = reply.revision;
	assert_int_equal(unset_key(s, 1, &key).result, RESULT_OK);
	key.expected = 0;
	assert_int_equal(unset_key(s, 1, &key).result, RESULT_NO_KEY);
	key.conditional = false;
	assert_int_equal(unset_key(s, 1, &key).result, RESULT_NO_KEY);
	assert_int_equal(unset_key(s, 2, &key).result, RESULT_NOT_FOUND);
	store_free(s);
}

TEST(claim_invalidates_earlier_epochs)
{
	struct store *s = new_store();
	const struct command_key key = make_key("k");
	const struct session_id id = make_id(1);
	struct command_header h = header_at(5);
	struct store_reply reply;
	struct session_view view;
	uint64_t epoch;

	h.guards = GUARD_EPOCH;
	h.epoch = create(s, 1, &default_attrs).epoch;
	reply = claim(s, &h, 1, 44);
	assert_int_equal(reply.result, RESULT_OK);
	assert_true(reply.epoch > h.epoch);
	epoch = reply.epoch;
	/* Repeating the same claim is idempotent. */
	assert_true(claim(s, &h, 1, 44).epoch == epoch);
	/* A claim by another node with the previous epoch fails and returns the current epoch. */
	h.origin.seq = ++steps_seq;
	reply = claim(s, &h, 1, 45);
	assert_int_equal(reply.result, RESULT_STALE_EPOCH);
	assert_true(reply.epoch == epoch);
	h.origin.seq = ++steps_seq;
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_STALE_EPOCH);
	h.origin.seq = ++steps_seq;
	h.epoch = epoch;
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_OK);
	assert_int_equal(store_get_session(s, &id, &view), ST_OK);
	assert_true(view.owner == 44 && view.epoch == epoch);
	h.origin.seq = ++steps_seq;
	assert_int_equal(claim(s, &h, 2, 44).result, RESULT_NOT_FOUND);
	store_free(s);
}

TEST(leader_timestamp_replaces_proposer_timestamp)
{
	struct store *s = new_store();
	const struct command_header h = header_at(5);
	const struct session_id id = make_id(1);
	struct session_view view;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_create(&b, &h, &id, &default_attrs);
	command_stamp_time(b.base, 0x123456789ab, 1700000000000);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_int_equal(store_get_session(s, &id, &view), ST_OK);
	assert_true(view.active_ms == 0x123456789ab && view.created_ms == 1700000000000);
	assert_true(store_time_ms(s) == 0x123456789ab);
	assert_true(store_wall_ms(s, view.active_ms - 1000) == 1700000000000 - 1000);
	buf_close(&b);
	store_free(s);
}

/* A new leader continues from the log's time, but its timestamps can lag if it has not applied the
 * whole log yet. */
TEST(log_time_is_monotonic)
{
	const struct session_attrs short_ttl = {.ttl_ms = 500};
	struct store *s = new_store();
	const struct command_key key = make_key("k");
	const struct command_header early = header_at(3000);
	const struct session_id id = make_id(1);
	struct session_view view;

	assert_int_equal(create(s, 2, &default_attrs).result, RESULT_OK);
	assert_int_equal(
	    put_with_header(s, &(struct command_header){.now_ms = 9000}, 2, &key).result,
	    RESULT_OK);
	assert_int_equal(create_with_header(s, &early, 1, &short_ttl).result, RESULT_OK);
	assert_int_equal(store_get_session(s, &id, &view), ST_OK);
	assert_true(view.active_ms == 9000 && store_time_ms(s) == 9000);
	store_free(s);
}

TEST(epoch_from_before_session_was_recreated_is_stale)
{
	struct store *s = new_store();
	const struct command_key key = make_key("k");
	struct command_header h = header_at(5);
	struct command_header last;
	struct buf result;
	uint64_t epoch;
	struct buf b;
	unsigned i;

	epoch = create(s, 1, &default_attrs).epoch;
	buf_init(&b, COMMAND_MAX);
	buf_init(&result, STORE_RESULT_MAX);
	/* Claim the session three times, delete it and recreate it, all in one log entry. */
	for (i = 0; i < 5; i++) {
		const struct session_id id = make_id(1);
		const uint64_t index = store_index(s) + (i == 0);
		struct store_reply reply;

		h.origin.seq = ++steps_seq;
		buf_reset(&b);
		buf_reset(&result);
		if (i < 3)
			command_claim(&b, &h, &id, 44);
		else if (i == 3)
			command_delete(&b, &h, &id);
		else
			command_create(&b, &h, &id, &default_attrs);
		assert_int_equal(store_apply(s, index, b.base, b.len, &result), ST_OK);
		assert_int_equal(store_result_decode(result.base, result.len, &reply), ST_OK);
		assert_int_equal(reply.result, RESULT_OK);
		if (i == 3)
			continue;
		assert_true(reply.epoch > epoch);
		epoch = reply.epoch;
	}
	last = header_at(6);
	last.guards = GUARD_EPOCH;
	last.epoch = epoch - 2; /* epoch of a claim before the delete */
	assert_int_equal(put_with_header(s, &last, 1, &key).result, RESULT_STALE_EPOCH);
	buf_close(&b);
	buf_close(&result);
	store_free(s);
}

TEST(write_by_wrong_principal_is_rejected)
{
	const struct session_attrs attrs = {.principal = (const uint8_t *)"alice",
	                                    .principal_len = 5};
	struct store *s = new_store();
	const struct command_key key = make_key("k");
	struct command_header h = header_at(5);

	assert_int_equal(create(s, 1, &attrs).result, RESULT_OK);
	h.guards = GUARD_PRINCIPAL;
	h.principal = (const uint8_t *)"alicf";
	h.principal_len = 5;
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_WRONG_PRINCIPAL);
	h.origin.seq = ++steps_seq;
	h.principal_len = 0;
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_WRONG_PRINCIPAL);
	h.origin.seq = ++steps_seq;
	h.principal = (const uint8_t *)"alice";
	h.principal_len = 5;
	assert_int_equal(put_with_header(s, &h, 1, &key).result, RESULT_OK);
	store_free(s);
}

TEST(each_command_limit_has_distinct_result)
{
	const struct store_limits invalid[] = {{.sessions = (uint64_t)SESSIONS_MAX + 1},
	                                       {.bytes = (uint64_t)STORE_BYTES_MAX + 1},
	                                       {.session_bytes = SESSION_BYTES_MIN - 1},
	                                       {.session_bytes = SESSION_BYTES_MAX + 1},
	                                       {.value_bytes = INLINE_VALUE_MAX - 1},
	                                       {.value_bytes = VALUE_BYTES_MAX + 1},
	                                       {.principal_sessions = (uint64_t)SESSIONS_MAX + 1}};
	static const uint8_t bytes[SESSION_CAPABILITIES_MAX + 1];
	struct store *s = new_store();
	static struct session_id ids[TOUCH_BATCH_MAX];
	struct command_header h = header_at(5);
	struct session_attrs a = default_attrs;
	struct store_limits limits = {.sessions = 2};
	struct buf b;
	size_t i;

	a.protocol = a.capabilities = a.principal = a.info = bytes;
	a.protocol_len = SESSION_PROTOCOL_MAX + 1;
	assert_int_equal(create(s, 1, &a).result, RESULT_PROTOCOL_LIMIT);
	a.protocol_len--;
	a.capabilities_len = SESSION_CAPABILITIES_MAX + 1;
	assert_int_equal(create(s, 1, &a).result, RESULT_CAPABILITIES_LIMIT);
	a.capabilities_len--;
	a.principal_len = SESSION_PRINCIPAL_MAX + 1;
	assert_int_equal(create(s, 1, &a).result, RESULT_PRINCIPAL_LIMIT);
	a.principal_len--;
	a.ttl_ms = SESSION_TTL_MAX_MS + 1;
	assert_int_equal(create(s, 1, &a).result, RESULT_TTL_LIMIT);
	a.ttl_ms--;
	assert_int_equal(create(s, 1, &a).result, RESULT_OK);
	buf_init(&b, COMMAND_MAX);
	for (i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
		h = header_at(5);
		command_limits(&b, &h, &invalid[i]);
		assert_int_equal(apply(s, &b).result, RESULT_LIMIT_OUT_OF_RANGE);
	}
	h = header_at(5);
	limits.bytes = SESSION_OVERHEAD + store_bytes(s);
	command_limits(&b, &h, &limits);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	a = default_attrs;
	a.info = bytes;
	a.info_len = 1;
	assert_int_equal(create(s, 2, &a).result, RESULT_STORE_LIMIT);
	assert_int_equal(create(s, 2, &default_attrs).result, RESULT_OK);
	assert_int_equal(create(s, 3, &default_attrs).result, RESULT_SESSIONS_LIMIT);
	/* Craft a list that is longer than the encoder allows. */
	h = header_at(5);
	command_touch(&b, &h, ids, TOUCH_BATCH_MAX);
	b.base[b.len - TOUCH_BATCH_MAX * SESSION_ID_BYTES - 2] += 1;
	buf_bytes(&b, bytes, 256 * SESSION_ID_BYTES);
	b.base[b.len - 1] = 0;
	assert_int_equal(apply(s, &b).result, RESULT_BATCH_LIMIT);
	buf_close(&b);
	store_free(s);
}

static struct session_attrs attrs_for_principal(const char *name)
{
	const struct session_attrs a = {
	    .principal = (const uint8_t *)name, .principal_len = strlen(name), .ttl_ms = 500};

	return a;
}

TEST(principal_session_limit_does_not_affect_others)
{
	const struct session_attrs alice = attrs_for_principal("alice");
	const struct session_attrs bob = attrs_for_principal("bob");
	const struct session_id first = make_id(1);
	struct command_header h = header_at(1000);
	struct store *s = new_store();
	struct expiry_scan scan = {0, 0};
	struct expiry due[4];
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_limits(&b, &h, &(struct store_limits){.principal_sessions = 2});
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_int_equal(create(s, 1, &alice).result, RESULT_OK);
	assert_int_equal(create(s, 2, &alice).result, RESULT_OK);
	assert_int_equal(create(s, 3, &alice).result, RESULT_PRINCIPAL_SESSIONS_LIMIT);
	assert_int_equal(store_result_count(s, RESULT_PRINCIPAL_SESSIONS_LIMIT), 1);
	assert_int_equal(create(s, 3, &bob).result, RESULT_OK);
	/* Sessions without a principal come from trusted callers and are not counted. */
	assert_int_equal(create(s, 4, &default_attrs).result, RESULT_OK);
	assert_int_equal(create(s, 5, &default_attrs).result, RESULT_OK);
	assert_int_equal(create(s, 6, &default_attrs).result, RESULT_OK);
	/* Deleted and expired sessions no longer count toward the limit. */
	h = header_at(1000);
	command_delete(&b, &h, &first);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_int_equal(create(s, 7, &alice).result, RESULT_OK);
	assert_int_equal(create(s, 8, &alice).result, RESULT_PRINCIPAL_SESSIONS_LIMIT);
	assert_int_equal(store_scan_expired(s, &scan, 1500, SIZE_MAX, due, 4), 3);
	h = header_at(1500);
	command_expire(&b, &h, due, 3);
	assert_true(apply(s, &b).detail == 3);
	assert_int_equal(create(s, 1, &alice).result, RESULT_OK);
	assert_int_equal(create(s, 2, &alice).result, RESULT_OK);
	assert_int_equal(create(s, 3, &alice).result, RESULT_PRINCIPAL_SESSIONS_LIMIT);
	buf_close(&b);
	store_free(s);
}

static struct session_attrs attrs_of(const char *principal)
{
	return (struct session_attrs){.principal = (const uint8_t *)principal,
	                              .principal_len = strlen(principal)};
}

/* Create sessions with IDs from *next until the principal's bytes run out. Returns their number. */
static unsigned fill_share(struct store *s, unsigned *next, const char *principal)
{
	const struct session_attrs a = attrs_of(principal);
	enum store_result result;
	unsigned n = 0;

	while ((result = create(s, (*next)++, &a).result) == RESULT_OK)
		n++;
	assert_int_equal(result, RESULT_PRINCIPAL_BYTES_LIMIT);
	return n;
}

TEST(user_is_charged_for_internal_sessions_and_leaves_room_for_others)
{
	const struct session_attrs token = attrs_of("token");
	const struct session_id first = make_id(1);
	struct command_header h = header_at(1000);
	struct store *s = new_store();
	unsigned next = 1;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_limits(&b, &h, &(struct store_limits){.bytes = 12800});
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_int_equal(fill_share(s, &next, "user:a"), 1600 / (SESSION_OVERHEAD + 6));
	assert_int_equal(fill_share(s, &next, "internal:user:a"), 6);
	assert_int_equal(fill_share(s, &next, "user:b"), 1600 / (SESSION_OVERHEAD + 6));
	for (unsigned i = 0; i < 30; i++)
		assert_int_equal(create(s, next++, &token).result, RESULT_OK);
	h = header_at(1000);
	command_delete(&b, &h, &first);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_int_equal(fill_share(s, &next, "internal:user:a"), 1);
	buf_close(&b);
	store_free(s);
}

TEST(many_principals_are_counted_separately)
{
	struct store *s = new_store();
	struct command_header h = header_at(1000);
	struct buf b;
	char name[8];

	buf_init(&b, COMMAND_MAX);
	command_limits(&b, &h, &(struct store_limits){.principal_sessions = 2});
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	for (unsigned i = 0; i < 3000; i++) {
		struct session_attrs a;

		(void)snprintf(name, sizeof name, "p%u", i % 1000);
		a = attrs_for_principal(name);
		assert_int_equal(create(s, i, &a).result,
		                 i < 2000 ? RESULT_OK : RESULT_PRINCIPAL_SESSIONS_LIMIT);
	}
	for (unsigned i = 0; i < 1000; i++) {
		const struct session_id id = make_id(i);

		h = header_at(1000);
		command_delete(&b, &h, &id);
		assert_int_equal(apply(s, &b).result, RESULT_OK);
	}
	for (unsigned i = 0; i < 2000; i++) {
		struct session_attrs a;

		(void)snprintf(name, sizeof name, "p%u", i % 1000);
		a = attrs_for_principal(name);
		assert_int_equal(create(s, 3000 + i, &a).result,
		                 i < 1000 ? RESULT_OK : RESULT_PRINCIPAL_SESSIONS_LIMIT);
	}
	buf_close(&b);
	store_free(s);
}

TEST(touch_advances_activity_but_not_revision)
{
	struct store *s = new_store();
	const struct session_id ids[] = {make_id(1), make_id(2), make_id(3)};
	struct command_header h = header_at(9000);
	struct session_view view;
	struct buf b;

	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	assert_int_equal(create(s, 2, &default_attrs).result, RESULT_OK);
	buf_init(&b, COMMAND_MAX);
	command_touch(&b, &h, ids, 3);
	assert_true(apply(s, &b).detail == 2);
	h = header_at(8000);
	command_touch(&b, &h, ids, 1);
	assert_true(apply(s, &b).detail == 1);
	assert_int_equal(store_get_session(s, &ids[0], &view), ST_OK);
	assert_true(view.active_ms == 9000 && view.revision == 1);
	buf_close(&b);
	store_free(s);
}

static struct store_reply expire(struct store *s, int64_t now_ms, const struct expiry *list,
                                 size_t n)
{
	const struct command_header h = header_at(now_ms);
	struct store_reply reply;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_expire(&b, &h, list, n);
	reply = apply(s, &b);
	buf_close(&b);
	return reply;
}

TEST(session_used_after_expiry_scan_does_not_expire)
{
	const struct session_attrs short_ttl = {.ttl_ms = 500};
	struct store *s = new_store();
	const struct session_id ids[] = {make_id(1), make_id(2)};
	struct command_header h = header_at(1600);
	struct expiry_scan scan = {0, 0};
	struct expiry list[8];
	struct buf b;

	assert_true(store_next_expiry(s) == INT64_MAX);
	assert_int_equal(create(s, 1, &short_ttl).result, RESULT_OK);
	assert_int_equal(create(s, 2, &short_ttl).result, RESULT_OK);
	assert_int_equal(create(s, 3, &default_attrs).result, RESULT_OK);
	assert_true(store_next_expiry(s) == 1500);
	assert_int_equal(store_scan_expired(s, &scan, 1499, SIZE_MAX, list, 8), 0);
	assert_int_equal(store_scan_expired(s, &scan, 1500, SIZE_MAX, list, 8), 2);
	/* One session is used between the scan and the expire command. */
	buf_init(&b, COMMAND_MAX);
	command_touch(&b, &h, ids, 1);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_true(expire(s, 1700, list, 2).detail == 1);
	assert_int_equal(store_session_count(s), 2);
	/* An expire command whose timestamp precedes the deadline has no effect. */
	assert_int_equal(store_scan_expired(s, &scan, 2100, SIZE_MAX, list, 8), 1);
	assert_true(expire(s, 2099, list, 1).detail == 0);
	assert_true(expire(s, 2100, list, 1).detail == 1);
	assert_int_equal(store_scan_expired(s, &scan, 99999, SIZE_MAX, list, 8), 0);
	assert_true(store_next_expiry(s) == INT64_MAX);
	buf_close(&b);
	store_free(s);
}

TEST(expiry_scan_is_incremental)
{
	const struct session_attrs short_ttl = {.ttl_ms = 500};
	struct store *s = new_store();
	struct expiry_scan scan = {0, 0};
	struct expiry list[7];
	size_t rounds = 0;
	size_t expired = 0;
	unsigned i;

	for (i = 0; i < 100; i++)
		assert_int_equal(create(s, i, &short_ttl).result, RESULT_OK);
	for (; store_session_count(s) > 0 && rounds < 1000; rounds++) {
		size_t n = store_scan_expired(s, &scan, 5000, 2000, list, 7);

		expired += expire(s, 5000, list, n).detail;
	}
	assert_int_equal(expired, 100);
	assert_true(rounds > 100 / 7 && rounds < 100);
	store_free(s);
}

static void assert_ascending(void *arg, const struct session_view *view)
{
	struct session_id *last = arg;

	assert_true(memcmp(last->bytes, view->id.bytes, SESSION_ID_BYTES) < 0);
	*last = view->id;
}

TEST(pagination_lists_all_sessions_in_order)
{
	struct store *s = new_store();
	struct session_id last = {.bytes = {0}};
	size_t total = 1;
	size_t n;
	unsigned i;

	for (i = 0; i < 300; i++)
		assert_int_equal(create(s, i, &default_attrs).result, RESULT_OK);
	/* The first session's ID is all zeros, and paging starts after it. */
	do {
		n = store_list_sessions(s, &last, 7, assert_ascending, &last);
		total += n;
	} while (n == 7);
	assert_int_equal(total, 300);
	store_free(s);
}

TEST(filling_store_refuses_large_writes_and_then_client_sessions)
{
	static const uint8_t bytes[SESSION_INFO_MAX];
	const size_t limit = (size_t)8 << 20;
	struct session_attrs a = {
	    .protocol = bytes, .protocol_len = 1, .info = bytes, .info_len = SESSION_INFO_MAX};
	const struct command_header h = header_at(5);
	struct store *s = new_store();
	unsigned n = 1;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_limits(&b, &h, &(struct store_limits){.bytes = limit});
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	a.protocol_len = 0; /* a large write */
	while (create(s, n++, &a).result == RESULT_OK)
		;
	assert_in_range(limit / 8 * 6 - store_bytes(s), 0, 2 * sizeof bytes);
	a.protocol_len = 1; /* a client session */
	while (create(s, n++, &a).result == RESULT_OK)
		;
	assert_in_range(limit / 8 * 7 - store_bytes(s), 0, 2 * sizeof bytes);
	a.protocol_len = 0;
	a.info_len = SESSION_INFO_MAX / 2; /* a small write */
	while (create(s, n++, &a).result == RESULT_OK)
		;
	assert_in_range(limit - store_bytes(s), 0, sizeof bytes);
	buf_close(&b);
	store_free(s);
}

TEST(tables_grow_in_a_full_store)
{
	const struct store_limits limits = {.sessions = 1, .bytes = SESSION_OVERHEAD};
	const struct session_id id = tables_session();
	const struct command_key key = make_key("!mallory");
	struct command_header h = header_at(5);
	struct store *s = new_store();
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	assert_int_equal(create(s, 1, &default_attrs).result, RESULT_OK);
	command_limits(&b, &h, &limits);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_int_equal(put_key(s, 1, &key).result, RESULT_STORE_LIMIT);
	h = header_at(5);
	command_create(&b, &h, &id, &default_attrs);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	h = header_at(5);
	command_put(&b, &h, &id, &key, (const uint8_t *)"{}", 2);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	buf_close(&b);
	store_free(s);
}
