/* Fails each allocation in turn, and checks that the error is reported, nothing leaks and existing
 * data is unchanged. */
#include <stdlib.h>
#include <string.h>

#include "replication/store/archive.h"
#include "replication/store/limits.h"
#include "replication/store/snapshot.h"
#include "steps.h"
#include "store_digests.h"
#include "testing.h"

/* The linker redirects the project's allocations here (--wrap). Libraries are not affected. */
void *__real_malloc(size_t size);
void *__real_calloc(size_t n, size_t size);
void *__real_realloc(void *old, size_t size);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t n, size_t size);
void *__wrap_realloc(void *old, size_t size);

static unsigned fail_countdown; /* allocations until the injected failure; 0 disables it */

static bool should_fail(void)
{
	return fail_countdown > 0 && --fail_countdown == 0;
}

void *__wrap_malloc(size_t size)
{
	return should_fail() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t n, size_t size)
{
	return should_fail() ? NULL : __real_calloc(n, size);
}

void *__wrap_realloc(void *old, size_t size)
{
	return should_fail() ? NULL : __real_realloc(old, size);
}

static struct store *populated_store(void)
{
	const struct command_key key = make_key("k");
	const struct session_attrs plain = {.ttl_ms = 5};
	struct store *s = new_store();
	unsigned i;

	for (i = 0; i < 5; i++) {
		assert_int_equal(create(s, i, &plain).result, RESULT_OK);
		assert_int_equal(put_key(s, i, &key).result, RESULT_OK);
	}
	return s;
}

static void assert_digests_valid(const struct store *s)
{
	unsigned i;

	for (i = 0; i < STORE_BUCKETS; i++)
		assert_true(store_bucket_digest(s, i) == store_bucket_recompute_digest(s, i));
}

/* Apply the command with its n-th allocation failing. Returns true if it succeeded because it made
 * fewer than n allocations. */
static bool apply_failing(struct store *s, const struct buf *command, unsigned n)
{
	uint8_t storage[STORE_RESULT_MAX];
	struct buf result = {.base = storage, .cap = sizeof storage, .max = sizeof storage};
	bool reached;
	enum status st;

	fail_countdown = n;
	st = store_apply(s, store_index(s) + 1, command->base, command->len, &result);
	reached = fail_countdown == 0;
	fail_countdown = 0;
	assert_int_equal(st, reached ? ST_NOMEM : ST_OK);
	assert_digests_valid(s);
	return !reached;
}

/* Run several commands, failing each of their allocations in turn. */
TEST(failed_allocation_leaves_buckets_consistent)
{
	const struct session_attrs plain = {.principal = (const uint8_t *)"a", .principal_len = 1};
	const struct command_key key = make_key("new");
	const struct session_id fresh = make_id(77);
	const struct session_id existing = make_id(2);
	struct command_header h = header_at(10);
	struct buf commands[3];
	unsigned i;
	unsigned n;

	h.request_id = (const uint8_t *)"sixteen bytes...";
	h.request_id_len = CREATE_REQUEST_ID_BYTES;
	for (i = 0; i < 3; i++)
		buf_init(&commands[i], COMMAND_MAX);
	command_create(&commands[0], &h, &fresh, &plain);
	command_put(&commands[1], &h, &existing, &key, (const uint8_t *)"v", 1);
	h.request_id_len = 0;
	command_checkpoint(&commands[2], &h);
	for (i = 0; i < 3; i++) {
		bool done = false;

		for (n = 1; !done; n++) {
			struct store *s = populated_store();

			done = apply_failing(s, &commands[i], n);
			store_free(s);
		}
		/* a digest checkpoint allocates only once */
		assert_true(n > (i < 2 ? 2U : 1U));
		buf_close(&commands[i]);
	}
}

TEST(failed_bucket_copy_fails_snapshot_but_not_command)
{
	const struct session_id id = make_id(2);
	const struct command_key key = make_key("k");
	struct command_header h = {.now_ms = 10};
	struct store *s = populated_store();
	struct store_snapshot *snap;
	struct buf b;
	unsigned chunk;
	struct buf chunks;

	buf_init(&b, COMMAND_MAX);
	buf_init(&chunks, SIZE_MAX);
	command_put(&b, &h, &id, &key, (const uint8_t *)"v", 1);
	assert_int_equal(snapshot_begin(s, &snap), ST_OK);
	/* The first allocation is for the new value, the second for the snapshot's copy of the
	 * bucket. */
	fail_countdown = 2;
	assert_int_equal(apply(s, &b).result, RESULT_OK);
	assert_int_equal(fail_countdown, 0);
	assert_int_equal(snapshot_next_chunk(snap, &chunks, &chunk), ST_UNKNOWN);
	snapshot_end(snap);
	assert_digests_valid(s);
	buf_close(&b);
	buf_close(&chunks);
	store_free(s);
}

/* Take a snapshot of s and load it into target. Returns ST_OK or the first error. */
static enum status copy_via_snapshot(struct store *s, struct store *target)
{
	struct snapshot_loader *l = NULL;
	struct parse_error fault;
	struct store_snapshot *snap;
	struct manifest *m = NULL;
	struct buf bytes;
	enum status st;
	unsigned chunk;
	unsigned order[SNAPSHOT_CHUNKS];
	size_t n = 0;
	size_t at = 0;
	size_t i;

	st = snapshot_begin(s, &snap);
	if (st != ST_OK)
		return st;
	buf_init(&bytes, SIZE_MAX);
	while ((st = snapshot_next_chunk(snap, &bytes, &chunk)) == ST_OK)
		order[n++] = chunk;
	if (st == ST_NOT_FOUND) {
		m = malloc(sizeof *m);
		st = m == NULL ? ST_NOMEM : ST_OK;
	}
	if (st == ST_OK) {
		*m = *snapshot_manifest(snap);
		st = snapshot_load_begin(m, STATE_VERSION_FIRST, &l);
	}
	snapshot_end(snap);
	for (i = 0; st == ST_OK && i < n; i++) {
		size_t len = m->chunks[order[i]].len;

		st = snapshot_load_chunk(l, order[i], bytes.base + at, len, &fault);
		at += len;
	}
	if (st == ST_OK)
		st = snapshot_load_finish(l, target, &fault);
	else
		snapshot_load_abort(l);
	free(m);
	buf_close(&bytes);
	return st;
}

TEST(snapshots_and_backups_report_out_of_memory)
{
	struct store *s = populated_store();
	struct store *target = new_store();
	enum status st;
	const struct archive_header from = {.cluster_id = 1, .promise_max_ms = 1};
	struct archive_header header;
	struct parse_error fault;
	struct buf b;
	unsigned n = 0;

	do {
		fail_countdown = ++n;
		st = copy_via_snapshot(s, target);
		fail_countdown = 0;
		assert_true(st == ST_OK || st == ST_NOMEM);
		assert_true(store_digest(target) == store_digest(s) || st == ST_NOMEM);
	} while (st != ST_OK);
	assert_true(n > 20);
	n = 0;
	do {
		buf_init(&b, SIZE_MAX);
		fail_countdown = ++n;
		st = archive_write(s, &from, &b);
		if (st == ST_OK)
			st = archive_restore(b.base, b.len, target, &header, &fault);
		fail_countdown = 0;
		assert_true(st == ST_OK || st == ST_NOMEM);
		buf_close(&b);
	} while (st != ST_OK);
	assert_true(n > 20);
	store_free(target);
	store_free(s);
}

TEST(store_creation_reports_out_of_memory)
{
	struct store *s;
	unsigned n;

	for (n = 1; n <= 2; n++) {
		fail_countdown = n;
		assert_int_equal(store_new(&s), ST_NOMEM);
		assert_int_equal(fail_countdown, 0);
	}
}
