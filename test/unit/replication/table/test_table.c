/* Tests for replicated tables. They define tables of their own, which no other file knows. */
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <uv.h>

#include "../replica/core_fixture.h"
#include "auth/identity/tables.h"
#include "gateway/frontend/tables.h"
#include "replication/cluster/internal.h"
#include "replication/store/archive.h"
#include "replication/store/internal.h"
#include "replication/store/table_changes.h"
#include "replication/table/discard.h"
#include "replication/table/layout.h"
#include "testing.h"

static const struct table codes = {.name = "codes", .rows_max = 3, .bytes_max = 32};
static const struct table large = {.name = "code", .rows_max = 1000, .bytes_max = 1 << 20};

struct outcome {
	bool done;
	enum status st;
	uint64_t revision;
	size_t len;
	char value[64];
};

static struct core_fixture replica;
static struct state *client;
static struct tables tables;
static int64_t now_ms;

static int open_replica(void **state)
{
	(void)state;
	(void)core_fixture_open(&replica);
	assert_int_equal(upgrade(replica.core->store, STATE_VERSION_OLDEST).result, RESULT_OK);
	replica.core->cluster->state = CLUSTER_SERVING;
	replica.core->seq = steps_seq; /* the fixture has applied commands with the same origin */
	assert_int_equal(state_new(replica.core, 1, &client), ST_OK);
	tables_init(&tables, client);
	now_ms = 1000;
	return 0;
}

static int close_replica(void **state)
{
	(void)state;
	core_fixture_close(&replica);
	state_free(client);
	return 0;
}

TEST_FIXTURE(open_replica, close_replica);

/* Act as the cluster for one round trip: commit the pending writes as one log entry, and confirm
 * the pending reads. Returns false if there were none. */
static bool run_round(void)
{
	struct requests *requests = &replica.core->requests;
	const uint64_t index = store_index(replica.core->store) + 1;
	const bool busy = requests->n > 0;
	struct queue *front;

	while ((front = queue_front(&requests->queued)) != NULL) {
		struct request *write = CONTAINER_OF(front, struct request, link);
		struct buf result;

		buf_init(&result, STORE_RESULT_MAX);
		assert_int_equal(
		    store_apply(replica.core->store, index, write->bytes, write->len, &result),
		    ST_OK);
		requests_finish(requests, write, ST_OK, result.base, result.len);
		buf_close(&result);
	}
	while ((front = queue_front(&requests->waiting)) != NULL)
		requests_finish(requests, CONTAINER_OF(front, struct request, link), ST_OK, NULL,
		                0);
	requests_run_callbacks(requests);
	return busy;
}

static void settle(void)
{
	for (unsigned rounds = 0; run_round(); rounds++)
		assert_true(rounds < 1000);
}

static void on_done(void *arg, enum status st, const struct table_row *row)
{
	struct outcome *outcome = arg;

	assert_false(outcome->done);
	*outcome = (struct outcome){true, st, row->revision, row->value.len, ""};
	if (row->value.len > 0 && row->value.len < sizeof outcome->value)
		memcpy(outcome->value, row->value.at, row->value.len);
}

static void submit(struct table_request request, struct outcome *ret)
{
	ret->done = false;
	table_submit(&tables, &request, now_ms, on_done, ret);
}

static struct outcome run(struct table_request request)
{
	struct outcome outcome;

	submit(request, &outcome);
	settle();
	assert_true(outcome.done);
	return outcome;
}

static struct table_request put(const struct table *table, const char *key, const char *value)
{
	return (struct table_request){.table = table,
	                              .action = TABLE_PUT,
	                              .key = key,
	                              .value = {(const uint8_t *)value, strlen(value)}};
}

static struct table_request get(const struct table *table, const char *key)
{
	return (struct table_request){.table = table, .action = TABLE_GET, .key = key};
}

static struct table_request delete_of(const struct table *table, const char *key)
{
	return (struct table_request){.table = table, .action = TABLE_DELETE, .key = key};
}

static struct table_request if_revision(struct table_request request, uint64_t revision)
{
	request.conditional = true;
	request.revision = revision;
	return request;
}

static struct table_request until(struct table_request request, int64_t expires_ms)
{
	request.expires_ms = expires_ms;
	request.lifetime_ms = expires_ms - now_ms;
	return request;
}

static size_t stored_entries(void)
{
	const struct session_id id = tables_session();
	struct session_view session;

	assert_int_equal(store_get_session(replica.core->store, &id, &session), ST_OK);
	return session.n_keys;
}

static void append_key(void *keys, const struct table_row *row)
{
	strncat(keys, (const char *)row->key.at, row->key.len);
}

static const char *keys_of(const struct table *table)
{
	static char keys[64];

	keys[0] = '\0';
	table_foreach(replica.core->store, table, now_ms, append_key, keys);
	return keys;
}

/* --- On the replica's loop ------------------------------------------------------------------- */

TEST(tables_keep_their_rows_apart)
{
	const size_t sessions = store_session_count(replica.core->store);

	assert_int_equal(run(get(&codes, "a")).st, ST_NOT_FOUND);
	assert_int_equal(run(put(&codes, "b", "2")).st, ST_OK);
	assert_int_equal(run(put(&codes, "a", "1")).st, ST_OK);
	assert_int_equal(run(put(&large, "s/a", "")).st, ST_OK);
	assert_string_equal(run(get(&codes, "a")).value, "1");
	assert_int_equal(run(get(&large, "a")).st, ST_NOT_FOUND);
	assert_string_equal(keys_of(&codes), "ab");
	assert_string_equal(keys_of(&large), "s/a");
	assert_string_equal(run(delete_of(&codes, "a")).value, "1");
	assert_int_equal(run(delete_of(&codes, "a")).st, ST_NOT_FOUND);
	assert_int_equal(store_session_count(replica.core->store), sessions);
}

TEST(failed_condition_returns_the_current_row)
{
	const struct outcome first = run(if_revision(put(&codes, "a", "1"), 0));
	const struct outcome refused = run(if_revision(put(&codes, "a", "2"), 0));

	assert_int_equal(refused.st, ST_REFUSED);
	assert_string_equal(refused.value, "1");
	assert_int_equal(refused.revision, first.revision);
	assert_int_equal(run(if_revision(put(&codes, "a", "3"), first.revision)).st, ST_OK);
	assert_int_equal(run(if_revision(delete_of(&codes, "a"), first.revision)).st, ST_REFUSED);
	assert_int_equal(run(if_revision(put(&codes, "b", "1"), first.revision)).st, ST_REFUSED);
	assert_string_equal(run(get(&codes, "a")).value, "3");
}

TEST(concurrent_writes_take_effect_one_at_a_time)
{
	const uint64_t revision = run(put(&codes, "a", "0")).revision;
	struct outcome first;
	struct outcome second;

	submit(if_revision(put(&codes, "a", "1"), revision), &first);
	submit(if_revision(put(&codes, "a", "2"), revision), &second);
	settle();
	assert_true(first.st == ST_OK && second.st == ST_REFUSED);
	/* Commands of one log entry share its index, but two values must not share a revision. */
	submit(put(&codes, "a", "3"), &first);
	submit(put(&codes, "a", "4"), &second);
	settle();
	assert_true(first.st == ST_OK && second.st == ST_OK && first.revision < second.revision);
	submit(delete_of(&codes, "a"), &first);
	submit(delete_of(&codes, "a"), &second);
	settle();
	assert_true(first.st == ST_OK && second.st == ST_NOT_FOUND);
	assert_string_equal(first.value, "4");
}

TEST(veto_removes_a_row_that_was_in_flight)
{
	struct table_request vetoed = put(&codes, "a", "1");
	struct outcome outcome;
	struct outcome block;

	table_request_unless_blocked(&vetoed, "ann");
	assert_int_equal(run(vetoed).st, ST_OK);
	assert_int_equal(run(put(&blocked_users_table, "ann", "{}")).st, ST_OK);
	assert_int_equal(run(vetoed).st, ST_OK); /* an existing row can be replaced */
	assert_int_equal(run(delete_of(&codes, "a")).st, ST_OK);
	assert_int_equal(run(vetoed).st, ST_REFUSED);
	assert_int_equal(run(get(&codes, "a")).st, ST_NOT_FOUND);

	/* Both reads are confirmed before either write is committed. */
	assert_int_equal(run(delete_of(&blocked_users_table, "ann")).st, ST_OK);
	submit(put(&blocked_users_table, "ann", "{}"), &block);
	submit(vetoed, &outcome);
	settle();
	assert_int_equal(outcome.st, ST_REFUSED);
	assert_string_equal(outcome.value, "1");
	assert_int_equal(run(get(&codes, "a")).st, ST_NOT_FOUND);
}

TEST(expired_row_is_absent)
{
	const uint64_t revision = run(until(put(&codes, "a", "1"), 2000)).revision;

	now_ms = 1999;
	assert_string_equal(keys_of(&codes), "a");
	now_ms = 2000;
	assert_string_equal(keys_of(&codes), "");
	assert_int_equal(run(get(&codes, "a")).st, ST_NOT_FOUND);
	/* The clock may be wrong, so the row is replaced only by a writer who has seen it. */
	assert_string_equal(run(if_revision(put(&codes, "a", "2"), 0)).value, "1");
	assert_int_equal(run(if_revision(until(put(&codes, "a", "3"), 2000), revision)).st, ST_OK);
	assert_int_equal(run(delete_of(&codes, "a")).st, ST_NOT_FOUND);
	assert_int_equal(stored_entries(), 0);
}

/* Have the leader delete what is due at a time on the log clock. */
static void sweep_at(int64_t log_ms)
{
	const struct command_header head = header_at(log_ms);
	struct buf command;

	buf_init(&command, COMMAND_MAX);
	command_expire(&command, &head, &(struct expiry){.id = tables_session()}, 1);
	assert_int_equal(apply(replica.core->store, &command).result, RESULT_OK);
	buf_close(&command);
}

static int64_t deletion_ms(const char *name)
{
	const struct session_id id = tables_session();
	struct value_view entry;

	assert_int_equal(store_get_value_view(replica.core->store, &id, (const uint8_t *)name,
	                                      strlen(name), &entry),
	                 ST_OK);
	return entry.expires_ms;
}

TEST(only_the_log_clock_deletes_rows)
{
	struct table_request rewrite = until(put(&codes, "a", "2"), 61000);
	int64_t due_ms;

	steps_seq = replica.core->seq + 100000; /* out of the way of the core's commands */
	assert_int_equal(run(until(put(&codes, "a", "1"), 61000)).st, ST_OK);
	due_ms = deletion_ms("/codes/a");
	assert_int_equal(due_ms, store_time_ms(replica.core->store) + 60000);
	sweep_at(due_ms - 1);
	now_ms = INT64_MAX / 2;
	rewrite.lifetime_ms = 0;
	assert_int_equal(run(rewrite).st, ST_OK);
	assert_int_equal(run(put(&codes, "b", "")).st, ST_OK);
	assert_int_equal(deletion_ms("/codes/a"), due_ms);
	sweep_at(due_ms);
	assert_int_equal(stored_entries(), 1);
	assert_int_equal(tables_usage(&tables, &codes)->rows.stored, 1);
	assert_int_equal(tables_usage(&tables, &codes)->bytes.stored, 1);
}

/* Write a row with an expiry, but without a lifetime, as state version 1 did. */
static void put_without_lifetime(const char *name)
{
	static const uint8_t value[sizeof(uint64_t)] = {1};
	const struct command_header head = header_at(store_time_ms(replica.core->store));
	const struct command_key key = {.bytes = (const uint8_t *)name, .len = strlen(name)};
	const struct session_id id = tables_session();
	AUTO_BUF command = buf_with_limit(COMMAND_MAX);

	command_put(&command, &head, &id, &key, value, sizeof value);
	assert_int_equal(apply(replica.core->store, &command).result, RESULT_OK);
}

TEST(upgrade_gives_rows_the_longest_lifetime_of_their_table)
{
	const int64_t hour_ms = 3600000;
	int64_t upgraded_ms;

	replica.core->store->version = STATE_VERSION_FIRST;
	assert_int_equal(run(put(&codes, "never", "")).st, ST_OK);
	steps_seq = replica.core->seq + 100000; /* out of the way of the core's commands */
	put_without_lifetime("/codes/past");
	put_without_lifetime("/browser_sessions/ann");
	assert_int_equal(deletion_ms("/codes/past"), 0);
	assert_int_equal(upgrade(replica.core->store, STATE_VERSION_OLDEST).result, RESULT_OK);
	upgraded_ms = deletion_ms("/browser_sessions/ann") - 8 * hour_ms;
	assert_in_range(upgraded_ms, 0, store_time_ms(replica.core->store));
	assert_int_equal(deletion_ms("/codes/past"), upgraded_ms + hour_ms * 24 * 30);
	assert_int_equal(deletion_ms("/codes/never"), 0);
}

TEST(expired_rows_leave_room_within_a_bound)
{
	static const char *const keys[] = {"a", "b", "c", "d", "e", "f"};

	for (size_t i = 0; i < 6; i++) {
		assert_int_equal(run(until(put(&codes, keys[i], ""), now_ms + 1000)).st, ST_OK);
		if (i % 3 == 2) {
			assert_int_equal(run(put(&codes, "new", "")).st, ST_LIMIT);
			now_ms += 1000;
		}
	}
	assert_int_equal(run(put(&codes, "new", "")).st, ST_LIMIT);
	assert_int_equal(stored_entries(), 6);
	assert_int_equal(tables_usage(&tables, &codes)->rows.refusals, 3);
}

/* Return the size of the update. */
static size_t update_mirror(struct table_mirror *mirror, uint64_t *position)
{
	struct bytes_view view;
	struct buf update;

	buf_init(&update, SIZE_MAX);
	table_encode_update(replica.core->store, mirror->table, position, &update);
	view = buf_view(&update);
	if (view.len > 0)
		table_mirror_update(mirror, &view);
	buf_close(&update);
	return view.len;
}

TEST(mirror_gets_changes_or_starts_over)
{
	struct table_mirror mirror = {.table = &large};
	uint64_t position = 0;
	size_t first;
	char key[16];

	steps_seq = replica.core->seq + 100000; /* out of the way of the core's commands */
	assert_int_equal(run(put(&large, "gone", "")).st, ST_OK);
	(void)update_mirror(&mirror, &position);
	assert_int_equal(run(delete_of(&large, "gone")).st, ST_OK);
	for (unsigned i = 0; i < TABLE_CHANGES_MAX; i++) { /* the deletion is no longer retained */
		(void)snprintf(key, sizeof key, "%u", i % 200);
		assert_int_equal(run(put(&large, key, "")).st, ST_OK);
	}
	(void)update_mirror(&mirror, &position);
	assert_int_equal(mirror.n_rows, 200);
	assert_int_equal(table_mirror_range(&mirror, "19", &first), 11);
	assert_ptr_equal(&mirror.rows[first], table_mirror_find(&mirror, "19", 0));

	assert_int_equal(run(until(put(&large, "100x", "new"), 2000)).st, ST_OK);
	assert_int_equal(run(delete_of(&large, "19")).st, ST_OK);
	assert_in_range(update_mirror(&mirror, &position), 1, 64);
	assert_memory_equal(table_mirror_find(&mirror, "100x", 0)->value.at, "new", 3);
	assert_null(table_mirror_find(&mirror, "19", 0));
	sweep_at(deletion_ms("/code/100x"));
	assert_in_range(update_mirror(&mirror, &position), 1, 64);
	assert_int_equal(mirror.n_rows, 199);

	table_mirror_update(&mirror, NULL);
	assert_int_equal(run(put(&large, "19", "")).st, ST_OK);
	(void)update_mirror(&mirror, &position);
	assert_true(mirror.lost && mirror.n_rows == 0);
	(void)update_mirror(&mirror, &(uint64_t){0});
	assert_true(!mirror.lost && mirror.n_rows == 200);
	table_mirror_close(&mirror);
}

TEST(one_user_cannot_take_the_write_slots)
{
	static struct outcome outcomes[TABLE_PUTS_MAX];
	struct table_request request = put(&large, "a", "");
	char key[16];

	table_request_unless_blocked(&request, "mallory")->key = key;
	for (unsigned i = 0; i < TABLE_PUTS_MAX; i++) {
		(void)snprintf(key, sizeof key, "%u", i);
		submit(request, &outcomes[i]);
	}
	assert_int_equal(outcomes[TABLE_USER_PUTS_MAX].st, ST_BUSY);
	assert_int_equal(run(*table_request_unless_blocked(&request, "alice")).st, ST_OK);
	assert_int_equal(stored_entries(), TABLE_USER_PUTS_MAX + 1);
}

TEST(limits_count_puts_in_flight)
{
	static const char *const keys[] = {"a", "b", "c", "d"};
	struct outcome outcomes[4];

	for (size_t i = 0; i < 4; i++)
		submit(put(&codes, keys[i], "1234567"), &outcomes[i]);
	settle();
	assert_int_equal(outcomes[3].st, ST_LIMIT);
	assert_string_equal(keys_of(&codes), "abc");
	submit(put(&codes, "a", "123456789012345"), &outcomes[0]); /* now 32 bytes */
	submit(put(&codes, "b", "12345678"), &outcomes[1]);
	settle();
	assert_true(outcomes[0].st == ST_OK && outcomes[1].st == ST_LIMIT);
	assert_int_equal(run(put(&codes, "b", "7654321")).st, ST_OK);
}

/* Add mebibytes of rows, regardless of the table's limit, as a release with a higher one would. */
static void add_inherited_rows(const struct table *table, size_t mebibytes)
{
	static const uint8_t value[(32 << 10) - 8];
	static unsigned serial;
	const struct table unlimited = {table->name, table->rows_max, TABLES_BYTES_MAX};
	char key[16] = "";
	struct table_request request = put(&unlimited, key, "");

	request.value = (struct bytes_view){value, sizeof value};
	for (size_t i = 0; i < 32 * mebibytes; i++) {
		(void)snprintf(key, sizeof key, "%08u", serial++);
		assert_int_equal(run(request).st, ST_OK);
	}
	tables_init(&tables, client);
}

TEST(tokens_are_refreshed_in_an_overfull_table)
{
	const struct table *const both[] = {&logins_table, &grants_table};

	for (size_t i = 0; i < 2; i++) {
		assert_int_equal(run(put(both[i], "a", "token")).st, ST_OK);
		add_inherited_rows(both[i], both[i] == &logins_table ? 32 : 40);
		assert_string_equal(run(get(both[i], "a")).value, "token");
		assert_int_equal(run(put(both[i], "a", "longer token")).st, ST_OK);
		assert_int_equal(run(put(both[i], "new", "token")).st, ST_LIMIT);
	}
	add_inherited_rows(&logins_table, 8); /* twice its limit */
	assert_int_equal(run(put(&logins_table, "a", "longer token 2")).st, ST_LIMIT);
	assert_int_equal(run(put(&grants_table, "a", "longer token 2")).st, ST_OK);
	add_inherited_rows(&personal_secrets_table, 16); /* the session is running short */
	assert_int_equal(run(put(&grants_table, "a", "the longest token")).st, ST_LIMIT);
	assert_int_equal(run(put(&grants_table, "a", "longer token 3")).st, ST_OK);
	assert_int_equal(run(delete_of(&grants_table, "a")).st, ST_OK);
}

/* Put n rows of len bytes, and return how many fit. */
static size_t fill_table(const struct table *table, size_t n, size_t len)
{
	static const uint8_t value[8192];
	char key[80] = "";
	struct table_request request = put(table, key, "");
	size_t stored = 0;

	request.value = (struct bytes_view){value, len};
	for (; stored < n; stored++) {
		(void)snprintf(key, sizeof key, "%075zu", stored);
		if (run(request).st != ST_OK)
			break;
	}
	return stored;
}

/* A sealed grant with an access token and a refresh token of 2 kB takes about 6,400 bytes. */
TEST(tokens_of_5000_users_fit_from_state_version_4)
{
	struct store *restored = new_store();
	AUTO_BUF archive = buf_with_limit(SIZE_MAX);
	struct archive_header header;
	struct parse_error fault;
	char text[TABLE_FULL_SIZE];

	assert_int_equal(fill_table(&grants_table, 15000, 6500), (32 << 20) / 6575);
	assert_string_equal(table_describe_full(&grants_table, STATE_VERSION_OLDEST, text),
	                    "the table grants has reached its limit of 30000 rows or 32 MiB, which "
	                    "rises with state version 4");

	steps_seq = replica.core->seq;
	assert_int_equal(upgrade(replica.core->store, STATE_VERSION_0_11).result, RESULT_OK);
	replica.core->seq = steps_seq;
	assert_int_equal(fill_table(&grants_table, 15000, 6500), 15000);
	assert_int_equal(fill_table(&logins_table, 10000, 4500), 10000);
	assert_string_equal(table_describe_full(&grants_table, STATE_VERSION_0_11, text),
	                    "the table grants has reached its limit of 30000 rows or 104 MiB");

	assert_int_equal(archive_write(replica.core->store,
	                               &(struct archive_header){.promise_max_ms = 1}, &archive),
	                 ST_OK);
	assert_true(archive.len > SESSION_BYTES_MAX);
	assert_int_equal(archive_restore(archive.base, archive.len, restored, &header, &fault),
	                 ST_OK);
	assert_int_equal(store_digest(restored), store_digest(replica.core->store));
	store_free(restored);
}

TEST(flood_of_puts_does_not_delay_other_tables)
{
	static struct outcome outcomes[TABLE_PUTS_MAX + 1];
	char key[16];

	for (unsigned i = 0; i <= TABLE_PUTS_MAX; i++) {
		(void)snprintf(key, sizeof key, "%u", i);
		submit(put(&large, key, ""), &outcomes[i]);
	}
	assert_int_equal(outcomes[TABLE_PUTS_MAX].st, ST_BUSY);
	assert_int_equal(run(put(&codes, "a", "")).st, ST_OK);
	assert_int_equal(stored_entries(), TABLE_PUTS_MAX + 1);
}

TEST(values_can_be_large_but_keys_cannot)
{
	static char text[3 * INLINE_VALUE_MAX];

	memset(text, 'x', sizeof text - 1);
	assert_int_equal(run(put(&large, "a", text)).st, ST_OK);
	assert_int_equal(run(get(&large, "a")).len, sizeof text - 1);
	text[254 - strlen(large.name) + 1] = '\0';
	assert_int_equal(run(put(&large, text, "")).st, ST_INVALID);
	assert_int_equal(run(put(&large, text + 1, "")).st, ST_OK);
}

TEST(requests_fail_without_a_quorum)
{
	struct outcome outcome;

	assert_int_equal(run(put(&codes, "a", "1")).st, ST_OK);
	submit(get(&codes, "a"), &outcome);
	requests_fail_all(&replica.core->requests, ST_FENCED);
	settle();
	assert_true(outcome.st == ST_FENCED && outcome.revision == 0);
}

static void assert_entry(const char *name, const char *value)
{
	const struct session_id id = {"credentials"};
	struct value_view entry;

	assert_int_equal(store_get_value_view(replica.core->store, &id, (const uint8_t *)name,
	                                      strlen(name), &entry),
	                 ST_OK);
	assert_int_equal(entry.len, strlen(value));
	assert_memory_equal(entry.bytes, value, entry.len);
}

TEST(keys_and_blocks_keep_their_prefixes)
{
	assert_int_equal(run(put(&api_keys_table, "id", "{}")).st, ST_OK);
	assert_int_equal(run(put(&blocked_users_table, "mallory", "[]")).st, ST_OK);
	assert_entry("key/id", "{}");
	assert_entry("!mallory", "[]");
	assert_int_equal(run(until(put(&api_keys_table, "id", "{}"), 2000)).st, ST_INVALID);
}

/* --- On the HTTP thread ---------------------------------------------------------------------- */

enum { HTTP_STEPS = 4 };

/* A service that makes one request after another, and records what its mirror holds at each reply.
 * The test reads it after the thread has exited. */
static struct {
	struct frontend *frontend;
	struct table_mirror mirror;
	struct replica_request request;
	atomic_uint step;
	unsigned updates;
	struct outcome outcomes[HTTP_STEPS];
	uint64_t mirrored[HTTP_STEPS]; /* the revision of the row "a" */
	bool hides_expired_row;
} service;

static void on_mirror_change(struct table_mirror *mirror)
{
	service.updates++;
	if (mirror->n_rows > 0)
		service.hides_expired_row = table_mirror_find(mirror, "a", 2000) == NULL;
}

static void submit_next(void *arg)
{
	const struct table_request steps[HTTP_STEPS] = {until(put(&codes, "a", "1"), 2000),
	                                                put(&large, "a", "2"), get(&codes, "a"),
	                                                delete_of(&codes, "a")};

	(void)arg;
	if (service.request.id == 0 && service.step < HTTP_STEPS)
		frontend_table_submit(service.frontend, &service.request, &steps[service.step]);
}

static void on_reply(struct replica_request *request, const struct ipc_reply *reply)
{
	const struct table_row *mirrored = table_mirror_find(&service.mirror, "a", 0);
	struct table_row row;
	const enum status st = frontend_table_result(reply, &row);

	(void)request;
	on_done(&service.outcomes[service.step], st, &row);
	service.mirrored[service.step] = mirrored == NULL ? 0 : mirrored->revision;
	service.step++;
	submit_next(NULL);
}

static enum status open_service(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	(void)arg;
	(void)loop;
	service.frontend = f;
	service.request.on_reply = on_reply;
	service.mirror = (struct table_mirror){.table = &codes, .on_change = on_mirror_change};
	frontend_mirror_table(f, &service.mirror);
	return ST_OK;
}

static int64_t zero_clock(void *arg)
{
	(void)arg;
	return 0;
}

TEST(mirror_is_updated_before_the_reply)
{
	static const struct frontend_service_ops service_ops = {.open = open_service,
	                                                        .tick = submit_next};
	const struct frontend_ops ops = {.now_us = zero_clock, .wall_ms = zero_clock};
	const struct frontend_config config = {
	    .http = {.interface = "127.0.0.1", .max_connections = 1},
	    .tables = &tables,
	    .routes = &(struct route){.path = NULL},
	    .services = {{&service_ops, NULL}}};
	struct frontend *frontend;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(frontend_open(&loop, &config, &ops, client, &frontend), ST_OK);
	while (service.step < HTTP_STEPS) {
		(void)uv_run(&loop, UV_RUN_NOWAIT);
		settle();
	}
	assert_true(frontend_close(frontend));
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	frontend_free(frontend);
	table_mirror_close(&service.mirror);
	for (unsigned i = 0; i < HTTP_STEPS; i++) {
		assert_int_equal(service.outcomes[i].st, ST_OK);
		assert_string_equal(service.outcomes[i].value, i == 1 ? "2" : "1");
		assert_int_equal(service.mirrored[i], i < 3 ? service.outcomes[0].revision : 0);
	}
	assert_int_equal(service.updates, 2); /* none for the other table */
	assert_true(service.hides_expired_row);
}

TEST(row_is_inserted_into_store_without_tables)
{
	struct store *store;
	uint64_t index;

	assert_int_equal(store_new(&store), ST_OK);
	assert_int_equal(upgrade(store, STATE_VERSION_OLDEST).result, RESULT_OK);
	index = store_index(store) + 1;
	assert_int_equal(table_insert(store, &codes, index, "a", text_view("old")), ST_OK);
	assert_int_equal(table_insert(store, &codes, index, "a", text_view("")), ST_OK);
	assert_int_not_equal(layout_find(store, &codes, "a").revision, 0);
	assert_int_equal(layout_find(store, &codes, "a").value.len, 0);
	store_free(store);
}

/* Otherwise, full tables could leave no room to block a user. */
TEST(full_tables_fit_into_their_session)
{
#define TABLE_ADDRESS(name, rows, bytes) &name##_table,
	const struct table *const all[TABLES_MAX] = {TABLE_MAP(TABLE_ADDRESS)};
	size_t total = SESSION_OVERHEAD;

	for (size_t i = 0; i < TABLES_MAX; i++) {
		char prefix[SESSION_KEY_MAX + 1];
		AUTO_BUF header = buf_with_limit(SIZE_MAX);

		assert_true(layout_entry_name(all[i], "", prefix));
		assert_true(
		    layout_encode_value(all[i], &(struct table_row){.revision = 1}, &header));
		total += all[i]->bytes_max +
		         all[i]->rows_max * (ENTRY_OVERHEAD + strlen(prefix) + header.len);
		assert_ptr_equal(tables_usage(&tables, all[i])->table, all[i]);
		assert_true(sizeof "table__bytes" + strlen(all[i]->name) <= TABLE_LIMIT_NAME_SIZE);
	}
	assert_in_range(total, 0, TABLES_BYTES_MAX);
}
