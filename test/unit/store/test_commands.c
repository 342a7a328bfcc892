/* Tests for individual store commands and their result codes. */
#include <stdio.h>
#include <string.h>

#include "steps.h"
#include "store/digest_checkpoint.h"
#include "store/expiry.h"
#include "store/limits.h"
#include "store/snapshot.h"
#include "testing.h"

static const struct session_attrs plain;

TEST(a_new_store_takes_nothing_until_its_members_agree_on_a_version)
{
	const uint32_t next = STATE_VERSION_FIRST + 1; /* simulates a future release */
	const struct command_key key = key_of("k");
	struct command_head h = head_at(1);
	uint64_t index;
	struct store *s;

	assert_int_equal(store_new(&s), ST_OK);
	assert_int_equal(create_head(s, &h, 1, &plain).result, RESULT_UNSUPPORTED);
	assert_int_equal(mark(s).result, RESULT_UNSUPPORTED);
	assert_null(store_mark_last(s));
	assert_int_equal(upgrade(s, STATE_VERSION_NONE).result, RESULT_UNSUPPORTED);
	assert_int_equal(store_beyond(s), 0);
	/* Once a version is set, commands are accepted, including the one rejected above. */
	assert_int_equal(upgrade(s, STATE_VERSION_FIRST).result, RESULT_OK);
	assert_int_equal(create_head(s, &h, 1, &plain).result, RESULT_OK);
	/* An unsupported version is recorded, but the store keeps its current version. */
	assert_int_equal(upgrade(s, next).result, RESULT_UNSUPPORTED);
	assert_int_equal(store_beyond(s), next);
	assert_int_equal(store_version(s), STATE_VERSION_FIRST);
	store_free(s);

	s = founded();
	store_take_up_to(s, next);
	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	index = store_index(s);
	assert_true(upgrade(s, next).detail == next);
	assert_int_equal(store_version(s), next);
	assert_int_equal(put(s, 1, &key).result, RESULT_OK);
	assert_true(store_index(s) == index + 2);
	/* The version is never downgraded. */
	assert_true(upgrade(s, STATE_VERSION_FIRST).detail == next);
	store_free(s);
}

TEST(compare_and_set_takes_the_expected_revision_only)
{
	struct store *s = founded();
	struct command_key key = key_of("k");
	struct store_answer answer;

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	key.checked = true;
	key.expected = 5;
	answer = put(s, 1, &key);
	assert_int_equal(answer.result, RESULT_CONFLICT);
	assert_true(answer.detail == 0);
	key.expected = 0;
	answer = put(s, 1, &key);
	assert_int_equal(answer.result, RESULT_OK);
	key.expected = answer.revision;
	answer = put(s, 1, &key);
	assert_int_equal(answer.result, RESULT_OK);
	/* The expected revision is now stale, and the conflict reports the current one. */
	assert_true(put(s, 1, &key).detail == answer.revision);
	assert_int_equal(unset(s, 1, &key).result, RESULT_CONFLICT);
	key.expected = 0;
	assert_int_equal(put(s, 1, &key).result, RESULT_CONFLICT);
	key.expected = answer.revision;
	assert_int_equal(unset(s, 1, &key).result, RESULT_OK);
	key.expected = 0;
	assert_int_equal(unset(s, 1, &key).result, RESULT_NO_KEY);
	key.checked = false;
	assert_int_equal(unset(s, 1, &key).result, RESULT_NO_KEY);
	assert_int_equal(unset(s, 2, &key).result, RESULT_NOT_FOUND);
	store_free(s);
}

TEST(a_claim_makes_the_epochs_before_it_stale)
{
	struct store *s = founded();
	const struct command_key key = key_of("k");
	const struct session_id id = id_of(1);
	struct command_head h = head_at(5);
	struct store_answer answer;
	struct session_view view;
	uint64_t epoch;

	h.guards = GUARD_EPOCH;
	h.epoch = create(s, 1, &plain).epoch;
	answer = claim(s, &h, 1, 44);
	assert_int_equal(answer.result, RESULT_OK);
	assert_true(answer.epoch > h.epoch);
	epoch = answer.epoch;
	/* Repeating the same claim is idempotent. */
	assert_true(claim(s, &h, 1, 44).epoch == epoch);
	/* A claim by another node with the previous epoch fails and returns the current epoch. */
	h.origin.seq = ++steps_seq;
	answer = claim(s, &h, 1, 45);
	assert_int_equal(answer.result, RESULT_STALE_EPOCH);
	assert_true(answer.epoch == epoch);
	h.origin.seq = ++steps_seq;
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_STALE_EPOCH);
	h.origin.seq = ++steps_seq;
	h.epoch = epoch;
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_OK);
	assert_int_equal(store_get(s, &id, &view), ST_OK);
	assert_true(view.owner == 44 && view.epoch == epoch);
	h.origin.seq = ++steps_seq;
	assert_int_equal(claim(s, &h, 2, 44).result, RESULT_NOT_FOUND);
	store_free(s);
}

TEST(the_leaders_time_takes_the_place_of_the_proposers)
{
	struct store *s = founded();
	const struct command_head h = head_at(5);
	const struct session_id id = id_of(1);
	struct session_view view;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_create(&b, &h, &id, &plain);
	command_stamp_time(b.base, 0x123456789ab, 1700000000000);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_int_equal(store_get(s, &id, &view), ST_OK);
	assert_true(view.active_ms == 0x123456789ab && view.created_ms == 1700000000000);
	assert_true(store_time_ms(s) == 0x123456789ab);
	assert_true(store_wall_ms(s, view.active_ms - 1000) == 1700000000000 - 1000);
	buf_close(&b);
	store_free(s);
}

/* A new leader continues from the log's time, but its timestamps can lag if it has not applied the
 * whole log yet. */
TEST(the_logs_time_never_goes_back)
{
	const struct session_attrs brief = {.ttl_ms = 500};
	struct store *s = founded();
	const struct command_key key = key_of("k");
	const struct command_head early = head_at(3000);
	const struct session_id id = id_of(1);
	struct session_view view;

	assert_int_equal(create(s, 2, &plain).result, RESULT_OK);
	assert_int_equal(put_head(s, &(struct command_head){.now_ms = 9000}, 2, &key).result,
	                 RESULT_OK);
	assert_int_equal(create_head(s, &early, 1, &brief).result, RESULT_OK);
	assert_int_equal(store_get(s, &id, &view), ST_OK);
	assert_true(view.active_ms == 9000 && store_time_ms(s) == 9000);
	store_free(s);
}

TEST(an_epoch_of_an_earlier_life_of_the_id_is_stale)
{
	struct store *s = founded();
	const struct command_key key = key_of("k");
	struct command_head h = head_at(5);
	struct command_head last;
	struct buf result;
	uint64_t epoch;
	struct buf b;
	unsigned i;

	epoch = create(s, 1, &plain).epoch;
	buf_init(&b, COMMAND_MAX);
	buf_init(&result, STORE_RESULT_MAX);
	/* Claim the session three times, delete it and recreate it, all in one log entry. */
	for (i = 0; i < 5; i++) {
		const struct session_id id = id_of(1);
		const uint64_t index = store_index(s) + (i == 0);
		struct store_answer answer;

		h.origin.seq = ++steps_seq;
		buf_reset(&b);
		buf_reset(&result);
		if (i < 3)
			command_claim(&b, &h, &id, 44);
		else if (i == 3)
			command_delete(&b, &h, &id);
		else
			command_create(&b, &h, &id, &plain);
		assert_int_equal(store_apply(s, index, b.base, b.len, &result), ST_OK);
		assert_int_equal(store_result_decode(result.base, result.len, &answer), ST_OK);
		assert_int_equal(answer.result, RESULT_OK);
		if (i == 3)
			continue;
		assert_true(answer.epoch > epoch);
		epoch = answer.epoch;
	}
	last = head_at(6);
	last.guards = GUARD_EPOCH;
	last.epoch = epoch - 2; /* epoch of a claim before the delete */
	assert_int_equal(put_head(s, &last, 1, &key).result, RESULT_STALE_EPOCH);
	buf_close(&b);
	buf_close(&result);
	store_free(s);
}

TEST(another_principal_changes_nothing)
{
	const struct session_attrs attrs = {.principal = (const uint8_t *)"alice",
	                                    .principal_len = 5};
	struct store *s = founded();
	const struct command_key key = key_of("k");
	struct command_head h = head_at(5);

	assert_int_equal(create(s, 1, &attrs).result, RESULT_OK);
	h.guards = GUARD_PRINCIPAL;
	h.principal = (const uint8_t *)"alicf";
	h.principal_len = 5;
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_PRINCIPAL);
	h.origin.seq = ++steps_seq;
	h.principal_len = 0;
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_PRINCIPAL);
	h.origin.seq = ++steps_seq;
	h.principal = (const uint8_t *)"alice";
	h.principal_len = 5;
	assert_int_equal(put_head(s, &h, 1, &key).result, RESULT_OK);
	store_free(s);
}

TEST(every_limit_of_a_command_has_its_own_result)
{
	const struct store_limits impossible[] = {
	    {.sessions = (uint64_t)SESSIONS_MAX + 1},
	    {.bytes = (uint64_t)STORE_BYTES_MAX + 1},
	    {.session_bytes = SESSION_BYTES_MIN - 1},
	    {.session_bytes = SESSION_BYTES_MAX + 1},
	    {.value_bytes = TEXT_BYTES_MAX - 1},
	    {.value_bytes = VALUE_BYTES_MAX + 1},
	    {.principal_sessions = (uint64_t)SESSIONS_MAX + 1}};
	static const uint8_t bytes[SESSION_CAPABILITIES_MAX + 1];
	struct store *s = founded();
	static struct session_id ids[TOUCH_MAX];
	struct command_head h = head_at(5);
	struct session_attrs a = plain;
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
	for (i = 0; i < sizeof impossible / sizeof impossible[0]; i++) {
		h = head_at(5);
		command_limits(&b, &h, &impossible[i]);
		assert_int_equal(apply(s, &b).result, RESULT_LIMITS_LIMIT);
	}
	h = head_at(5);
	limits.bytes = SESSION_OVERHEAD + store_bytes(s);
	command_limits(&b, &h, &limits);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	a = plain;
	a.info = bytes;
	a.info_len = 1;
	assert_int_equal(create(s, 2, &a).result, RESULT_STORE_LIMIT);
	assert_int_equal(create(s, 2, &plain).result, RESULT_OK);
	assert_int_equal(create(s, 3, &plain).result, RESULT_SESSIONS_LIMIT);
	/* Craft a list that is longer than the encoder allows. */
	h = head_at(5);
	command_touch(&b, &h, ids, TOUCH_MAX);
	b.base[b.len - TOUCH_MAX * SESSION_ID_BYTES - 2] += 1;
	buf_bytes(&b, bytes, 256 * SESSION_ID_BYTES);
	b.base[b.len - 1] = 0;
	assert_int_equal(apply(s, &b).result, RESULT_BATCH_LIMIT);
	buf_close(&b);
	store_free(s);
}

static struct session_attrs of_principal(const char *name)
{
	const struct session_attrs a = {
	    .principal = (const uint8_t *)name, .principal_len = strlen(name), .ttl_ms = 500};

	return a;
}

TEST(a_principal_with_all_its_sessions_leaves_room_for_others)
{
	const struct session_attrs alice = of_principal("alice");
	const struct session_attrs bob = of_principal("bob");
	const struct session_id first = id_of(1);
	struct command_head h = head_at(1000);
	struct store *s = founded();
	struct expiry_scan scan = {0, 0};
	struct expiry due[4];
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_limits(&b, &h, &(struct store_limits){.principal_sessions = 2});
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_int_equal(create(s, 1, &alice).result, RESULT_OK);
	assert_int_equal(create(s, 2, &alice).result, RESULT_OK);
	assert_int_equal(create(s, 3, &alice).result, RESULT_PRINCIPAL_SESSIONS_LIMIT);
	assert_int_equal(store_answered(s, RESULT_PRINCIPAL_SESSIONS_LIMIT), 1);
	assert_int_equal(create(s, 3, &bob).result, RESULT_OK);
	/* Sessions without a principal come from trusted callers and are not counted. */
	assert_int_equal(create(s, 4, &plain).result, RESULT_OK);
	assert_int_equal(create(s, 5, &plain).result, RESULT_OK);
	assert_int_equal(create(s, 6, &plain).result, RESULT_OK);
	/* Deleted and expired sessions no longer count toward the limit. */
	h = head_at(1000);
	command_delete(&b, &h, &first);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_int_equal(create(s, 7, &alice).result, RESULT_OK);
	assert_int_equal(create(s, 8, &alice).result, RESULT_PRINCIPAL_SESSIONS_LIMIT);
	assert_int_equal(store_expired(s, &scan, 1500, SIZE_MAX, due, 4), 3);
	h = head_at(1500);
	command_expire(&b, &h, due, 3);
	assert_true(apply(s, &b).detail == 3);
	assert_int_equal(create(s, 1, &alice).result, RESULT_OK);
	assert_int_equal(create(s, 2, &alice).result, RESULT_OK);
	assert_int_equal(create(s, 3, &alice).result, RESULT_PRINCIPAL_SESSIONS_LIMIT);
	buf_close(&b);
	store_free(s);
}

TEST(a_thousand_principals_are_counted_each)
{
	struct store *s = founded();
	struct command_head h = head_at(1000);
	struct buf b;
	char name[8];

	buf_init(&b, COMMAND_MAX);
	command_limits(&b, &h, &(struct store_limits){.principal_sessions = 2});
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	for (unsigned i = 0; i < 3000; i++) {
		struct session_attrs a;

		(void)snprintf(name, sizeof name, "p%u", i % 1000);
		a = of_principal(name);
		assert_int_equal(create(s, i, &a).result,
		                 i < 2000 ? RESULT_OK : RESULT_PRINCIPAL_SESSIONS_LIMIT);
	}
	for (unsigned i = 0; i < 1000; i++) {
		const struct session_id id = id_of(i);

		h = head_at(1000);
		command_delete(&b, &h, &id);
		assert_int_equal(apply(s, &b).result, RESULT_OK);
	}
	for (unsigned i = 0; i < 2000; i++) {
		struct session_attrs a;

		(void)snprintf(name, sizeof name, "p%u", i % 1000);
		a = of_principal(name);
		assert_int_equal(create(s, 3000 + i, &a).result,
		                 i < 1000 ? RESULT_OK : RESULT_PRINCIPAL_SESSIONS_LIMIT);
	}
	buf_close(&b);
	store_free(s);
}

TEST(activity_moves_forward_and_is_no_change_of_the_data)
{
	struct store *s = founded();
	const struct session_id ids[] = {id_of(1), id_of(2), id_of(3)};
	struct command_head h = head_at(9000);
	struct session_view view;
	struct buf b;

	assert_int_equal(create(s, 1, &plain).result, RESULT_OK);
	assert_int_equal(create(s, 2, &plain).result, RESULT_OK);
	buf_init(&b, COMMAND_MAX);
	command_touch(&b, &h, ids, 3);
	assert_true(apply(s, &b).detail == 2);
	h = head_at(8000);
	command_touch(&b, &h, ids, 1);
	assert_true(apply(s, &b).detail == 1);
	assert_int_equal(store_get(s, &ids[0], &view), ST_OK);
	assert_true(view.active_ms == 9000 && view.revision == 1);
	buf_close(&b);
	store_free(s);
}

static struct store_answer expire(struct store *s, int64_t now_ms, const struct expiry *list,
                                  size_t n)
{
	const struct command_head h = head_at(now_ms);
	struct store_answer answer;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	command_expire(&b, &h, list, n);
	answer = apply(s, &b);
	buf_close(&b);
	return answer;
}

TEST(what_is_used_after_the_proposer_looked_does_not_expire)
{
	const struct session_attrs brief = {.ttl_ms = 500};
	struct store *s = founded();
	const struct session_id ids[] = {id_of(1), id_of(2)};
	struct command_head h = head_at(1600);
	struct expiry_scan scan = {0, 0};
	struct expiry list[8];
	struct buf b;

	assert_true(store_next_expiry(s) == INT64_MAX);
	assert_int_equal(create(s, 1, &brief).result, RESULT_OK);
	assert_int_equal(create(s, 2, &brief).result, RESULT_OK);
	assert_int_equal(create(s, 3, &plain).result, RESULT_OK);
	assert_true(store_next_expiry(s) == 1500);
	assert_int_equal(store_expired(s, &scan, 1499, SIZE_MAX, list, 8), 0);
	assert_int_equal(store_expired(s, &scan, 1500, SIZE_MAX, list, 8), 2);
	/* One session is used between the scan and the expire command. */
	buf_init(&b, COMMAND_MAX);
	command_touch(&b, &h, ids, 1);
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_true(expire(s, 1700, list, 2).detail == 1);
	assert_int_equal(store_count(s), 2);
	/* An expire command whose timestamp precedes the deadline has no effect. */
	assert_int_equal(store_expired(s, &scan, 2100, SIZE_MAX, list, 8), 1);
	assert_true(expire(s, 2099, list, 1).detail == 0);
	assert_true(expire(s, 2100, list, 1).detail == 1);
	assert_int_equal(store_expired(s, &scan, 99999, SIZE_MAX, list, 8), 0);
	assert_true(store_next_expiry(s) == INT64_MAX);
	buf_close(&b);
	store_free(s);
}

TEST(a_scan_for_what_expires_is_cut_into_pieces)
{
	const struct session_attrs brief = {.ttl_ms = 500};
	struct store *s = founded();
	struct expiry_scan scan = {0, 0};
	struct expiry list[7];
	size_t rounds = 0;
	size_t gone = 0;
	unsigned i;

	for (i = 0; i < 100; i++)
		assert_int_equal(create(s, i, &brief).result, RESULT_OK);
	for (; store_count(s) > 0 && rounds < 1000; rounds++) {
		size_t n = store_expired(s, &scan, 5000, 2000, list, 7);

		gone += expire(s, 5000, list, n).detail;
	}
	assert_int_equal(gone, 100);
	assert_true(rounds > 100 / 7 && rounds < 100);
	store_free(s);
}

static void collect(void *arg, const struct session_view *view)
{
	struct session_id *last = arg;

	assert_true(memcmp(last->bytes, view->id.bytes, SESSION_ID_BYTES) < 0);
	*last = view->id;
}

TEST(pages_follow_one_another)
{
	struct store *s = founded();
	struct session_id last = {.bytes = {0}};
	size_t total = 1;
	size_t n;
	unsigned i;

	for (i = 0; i < 300; i++)
		assert_int_equal(create(s, i, &plain).result, RESULT_OK);
	/* The first session's ID is all zeros, and paging starts after it. */
	do {
		n = store_page(s, &last, 7, collect, &last);
		total += n;
	} while (n == 7);
	assert_int_equal(total, 300);
	store_free(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_new_store_takes_nothing_until_its_members_agree_on_a_version),
	    cmocka_unit_test(compare_and_set_takes_the_expected_revision_only),
	    cmocka_unit_test(a_claim_makes_the_epochs_before_it_stale),
	    cmocka_unit_test(the_leaders_time_takes_the_place_of_the_proposers),
	    cmocka_unit_test(the_logs_time_never_goes_back),
	    cmocka_unit_test(an_epoch_of_an_earlier_life_of_the_id_is_stale),
	    cmocka_unit_test(another_principal_changes_nothing),
	    cmocka_unit_test(every_limit_of_a_command_has_its_own_result),
	    cmocka_unit_test(a_principal_with_all_its_sessions_leaves_room_for_others),
	    cmocka_unit_test(a_thousand_principals_are_counted_each),
	    cmocka_unit_test(activity_moves_forward_and_is_no_change_of_the_data),
	    cmocka_unit_test(what_is_used_after_the_proposer_looked_does_not_expire),
	    cmocka_unit_test(a_scan_for_what_expires_is_cut_into_pieces),
	    cmocka_unit_test(pages_follow_one_another),
	};

	return RUN_TESTS(tests);
}
