/* Tests for restoring backups: intact, truncated, corrupted and in an unknown format. */
#include "replication/store/archive.h"

#include <stdlib.h>
#include <string.h>

#include "replication/store/limits.h"
#include "replication/store/snapshot.h"
#include "steps.h"
#include "testing.h"

enum { SESSIONS = 12 };

static const struct session_attrs default_attrs;

static struct store *populated_store(void)
{
	const struct command_key key = make_key("k");
	struct store *s = new_store();
	unsigned i;

	for (i = 0; i < SESSIONS; i++) {
		assert_int_equal(create(s, i, &default_attrs).result, RESULT_OK);
		assert_int_equal(put_key(s, i, &key).result, RESULT_OK);
	}
	return s;
}

static struct archive_header make_archive_header(const struct store *s)
{
	struct archive_header header = {
	    .cluster_id = 77,
	    .index = store_index(s),
	    .digest = store_digest(s),
	    .sessions = store_session_count(s),
	    .state_version = store_version(s),
	    .promise_max_ms = 2000,
	    .created_ms = 1234567,
	    .node = "erlmcp@a",
	};

	return header;
}

static void write_backup(struct store *s, struct buf *b)
{
	const struct archive_header header = make_archive_header(s);

	buf_init(b, SIZE_MAX);
	assert_int_equal(archive_write(s, &header, b), ST_OK);
}

/* Assert that restoring these bytes fails with the expected status and leaves the store empty.
 * Returns the error details. */
static struct parse_error assert_restore_fails(const uint8_t *bytes, size_t len,
                                               enum status expected)
{
	struct parse_error fault = {ST_OK, 0, NULL};
	struct archive_header header;
	struct store *s;

	assert_int_equal(store_new(&s), ST_OK);
	assert_int_equal(archive_restore(bytes, len, s, &header, &fault), expected);
	assert_non_null(fault.reason);
	assert_true(fault.offset <= len);
	assert_int_equal(store_session_count(s), 0);
	store_free(s);
	return fault;
}

TEST(restore_recovers_state_and_metadata)
{
	struct store *s = populated_store();
	const struct archive_header header = make_archive_header(s);
	struct archive_header restored;
	struct parse_error fault;
	struct store *r;
	struct buf b;

	write_backup(s, &b);
	assert_int_equal(store_new(&r), ST_OK);
	assert_int_equal(archive_restore(b.base, b.len, r, &restored, &fault), ST_OK);
	assert_int_equal(store_digest(r), store_digest(s));
	assert_int_equal(store_session_count(r), SESSIONS);
	assert_int_equal(store_index(r), store_index(s));
	assert_int_equal(restored.cluster_id, header.cluster_id);
	assert_int_equal(restored.sessions, SESSIONS);
	assert_int_equal(restored.created_ms, header.created_ms);
	assert_string_equal(restored.node, header.node);
	store_free(r);
	store_free(s);
	buf_close(&b);
}

TEST(truncated_backup_is_rejected)
{
	struct store *s = populated_store();
	struct parse_error fault;
	struct buf b;
	size_t len;

	write_backup(s, &b);
	for (len = 0; len < b.len; len += len < 200 ? 1 : 97)
		fault = assert_restore_fails(b.base, len, ST_MALFORMED);
	fault = assert_restore_fails(b.base, b.len - 1, ST_MALFORMED);
	assert_int_equal(fault.offset, b.len - 1);
	assert_non_null(strstr(fault.reason, "truncated"));
	store_free(s);
	buf_close(&b);
}

TEST(single_corrupted_byte_is_detected)
{
	struct store *s = populated_store();
	struct buf b;
	size_t i;

	write_backup(s, &b);
	for (i = 0; i < b.len; i += i < 400 ? 1 : 53) {
		struct parse_error fault = {ST_OK, 0, NULL};
		struct archive_header header;
		struct store *r;

		b.base[i] ^= 0x20;
		assert_int_equal(store_new(&r), ST_OK);
		assert_int_not_equal(archive_restore(b.base, b.len, r, &header, &fault), ST_OK);
		assert_non_null(fault.reason);
		store_free(r);
		b.base[i] ^= 0x20;
	}
	store_free(s);
	buf_close(&b);
}

TEST(invalid_file_and_newer_format_have_distinct_errors)
{
	struct store *s = populated_store();
	struct parse_error fault;
	struct buf b;

	write_backup(s, &b);
	buf_u8(&b, 0);
	fault = assert_restore_fails(b.base, b.len, ST_MALFORMED);
	assert_string_equal(fault.reason, "unexpected data after the manifest");
	b.base[11] = 1;
	fault = assert_restore_fails(b.base, b.len, ST_UNSUPPORTED);
	assert_non_null(strstr(fault.reason, "older release"));
	b.base[11] = 3;
	fault = assert_restore_fails(b.base, b.len, ST_UNSUPPORTED);
	assert_int_equal(fault.offset, 8);
	fault = assert_restore_fails((const uint8_t *)"root:x:0:0", 10, ST_MALFORMED);
	assert_int_equal(fault.offset, 0);
	assert_string_equal(fault.reason, "not a backup file: bad magic number");
	store_free(s);
	buf_close(&b);
}
