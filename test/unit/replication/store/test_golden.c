/* Compares the encoding of commands, results and backups with the files in test/support/golden.
 * After the first release, any encoding change requires a new version number. Run with
 * GOLDEN_WRITE=1 to regenerate the files. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "replication/store/archive.h"
#include "replication/store/command.h"
#include "replication/store/limits.h"
#include "replication/store/objects.h"
#include "replication/store/snapshot.h"
#include "testing.h"

static const struct session_id id = {.bytes = {0xde, 0xad, 0xbe, 0xef, 1, 2, 3, 4}};
static const struct session_id other = {.bytes = {0xca, 0xfe, 9}};
static const struct session_attrs attrs = {
    .info = (const uint8_t *)"info",
    .info_len = 4,
    .protocol = (const uint8_t *)"2025-06-18",
    .protocol_len = 10,
    .capabilities = (const uint8_t *)"{}",
    .capabilities_len = 2,
    .principal = (const uint8_t *)"alice",
    .principal_len = 5,
    .owner = 77,
    .ttl_ms = 60000,
};
static const struct command_key key = {
    .bytes = (const uint8_t *)"key", .len = 3, .conditional = true, .expected = 10};

static struct command_header make_header(uint64_t seq)
{
	const struct command_header h = {.origin = {0x1122334455667788U, seq},
	                                 .request_id = (const uint8_t *)"sixteen bytes...",
	                                 .request_id_len = seq == 1 ? 16 : 0,
	                                 .sequence = seq == 2 ? 5 : 0,
	                                 .now_ms = 1700000000000 + (int64_t)seq,
	                                 .wall_ms = 1800000000000 + (int64_t)seq,
	                                 .guards = GUARD_EPOCH | GUARD_PRINCIPAL,
	                                 .epoch = (uint64_t)11 << EPOCH_POSITION_BITS,
	                                 .principal = (const uint8_t *)"alice",
	                                 .principal_len = 5};

	return h;
}

static size_t read_file(const char *name, uint8_t *bytes, size_t max)
{
	char path[512];
	size_t n;
	FILE *f;

	snprintf(path, sizeof path, "%s/%s", GOLDEN_DIR, name);
	f = fopen(path, "rb");
	assert_non_null(f);
	n = fread(bytes, 1, max, f);
	fclose(f);
	return n;
}

static void assert_golden(const char *name, const struct buf *b)
{
	static uint8_t bytes[1 << 16];
	char path[512];
	FILE *f;

	assert_int_equal(buf_status(b), ST_OK);
	if (getenv("GOLDEN_WRITE") != NULL) {
		snprintf(path, sizeof path, "%s/%s", GOLDEN_DIR, name);
		f = fopen(path, "wb");
		assert_non_null(f);
		assert_int_equal(fwrite(b->base, 1, b->len, f), b->len);
		fclose(f);
		return;
	}
	assert_int_equal(read_file(name, bytes, sizeof bytes), b->len);
	assert_memory_equal(bytes, b->base, b->len);
}

static const struct store_limits limits = {1000000, 1 << 30, 8 << 20, 1 << 20, 500000, 1 << 28};

/* Encode the i-th command of a fixed sequence of session commands into b, and set *ret_name to its
 * name. Returns false if i is past the end. */
static bool encode_session_command(unsigned i, struct buf *b, const char **ret_name)
{
	static const char *const names[] = {"upgrade", "create", "put",    "claim",  "unset",
	                                    "touch",   "expire", "limits", "delete", "mark"};
	const struct expiry expiry = {id, 1700000000002, 11};
	struct command_header h = make_header(i);
	struct command_key unset = key;

	unset.expected = 12;
	if (i >= sizeof names / sizeof names[0])
		return false;
	*ret_name = names[i];
	buf_reset(b);
	switch (i) {
	case 0:
		command_upgrade(b, &h, STATE_VERSION_FIRST);
		break;
	case 1:
		command_create(b, &h, &id, &attrs);
		break;
	case 2:
		command_put(b, &h, &id, &key, (const uint8_t *)"value", 5);
		break;
	case 3:
		command_claim(b, &h, &id, 78);
		break;
	case 4:
		command_unset(b, &h, &id, &unset);
		break;
	case 5:
		command_touch(b, &h, (const struct session_id[]){id, other}, 2);
		break;
	case 6:
		command_expire(b, &h, &expiry, 1);
		break;
	case 7:
		command_limits(b, &h, &limits);
		break;
	case 8:
		command_delete(b, &h, &other);
		break;
	default:
		command_checkpoint(b, &h);
		break;
	}
	return true;
}

TEST(session_commands_match_golden_files)
{
	struct parse_error fault;
	const char *name;
	char file[64];
	struct buf b;
	unsigned i;

	buf_init(&b, COMMAND_MAX);
	for (i = 0; encode_session_command(i, &b, &name); i++) {
		assert_int_equal(command_check(b.base, b.len, &fault), ST_OK);
		snprintf(file, sizeof file, "session-%s.v1", name);
		assert_golden(file, &b);
	}
	buf_close(&b);
}

static const struct session_id upload_id = {.bytes = {0x9A, 0xBC}};

static struct bytes_view text(const char *t)
{
	const struct bytes_view v = {(const uint8_t *)t, strlen(t)};

	return v;
}

/* The same for streams and uploads. */
static bool encode_stream_command(unsigned i, struct buf *b, const char **ret_name)
{
	const struct {
		const char *name;
		enum command_type type;
		const struct session_id *id;
		struct command_fields fields;
	} steps[] = {
	    {"append", COMMAND_APPEND, &id, {{3, 8}, {text("event")}}},
	    {"trim", COMMAND_TRIM, &id, {{4, 1}, {text("")}}},
	    {"close", COMMAND_CLOSE, &id, {{4}, {text("")}}},
	    {"upload", COMMAND_UPLOAD, &upload_id, {{UPLOAD_PART_BYTES + 5, 1}, {text("parts")}}},
	    {"upload-delete", COMMAND_UPLOAD_DELETE, &other, {{0}, {text("")}}},
	    {"append-upload", COMMAND_APPEND, &id, {{3, 8}, {text("")}}},
	};
	struct command_header h = make_header(200 + i);

	if (i >= sizeof steps / sizeof steps[0])
		return false;
	*ret_name = steps[i].name;
	h.guards = 0;
	if (strstr(steps[i].name, "-upload") != NULL) {
		h.upload_id = other.bytes;
		h.upload_checksum = 0x0102030405060708;
	}
	buf_reset(b);
	command_fields(b, &h, steps[i].type, steps[i].id, &steps[i].fields);
	return true;
}

TEST(stream_and_upload_commands_match_golden_files)
{
	struct parse_error fault;
	const char *name;
	char file[64];
	struct buf b;
	unsigned i;

	buf_init(&b, COMMAND_MAX);
	for (i = 0; encode_stream_command(i, &b, &name); i++) {
		assert_int_equal(command_check(b.base, b.len, &fault), ST_OK);
		snprintf(file, sizeof file, "session-%s.v1", name);
		assert_golden(file, &b);
	}
	buf_close(&b);
}

/* Return a new store with the session commands applied, followed by unguarded commands whose
 * results are compared with golden files. */
static struct store *build_session_store(void)
{
	struct command_header h = {.origin = {0x1122334455667788U, 100}, .now_ms = 1700000000100};
	const struct session_attrs old = {.info = (const uint8_t *)"old", .info_len = 3};
	struct command_key plain = key;
	struct store *s;
	struct buf result;
	const char *name;
	struct buf b;
	unsigned i;

	assert_int_equal(store_new(&s), ST_OK);
	buf_init(&b, COMMAND_MAX);
	buf_init(&result, STORE_RESULT_MAX);
	for (i = 0; encode_session_command(i, &b, &name); i++) {
		buf_reset(&result);
		assert_int_equal(store_apply(s, 10 + i, b.base, b.len, &result), ST_OK);
	}
	buf_reset(&b);
	command_create(&b, &h, &other, &old);
	buf_reset(&result);
	assert_int_equal(store_apply(s, 30, b.base, b.len, &result), ST_OK);
	buf_reset(&b);
	plain.conditional = false;
	h.origin.seq++;
	command_put(&b, &h, &id, &plain, (const uint8_t *)"value", 5);
	buf_reset(&result);
	assert_int_equal(store_apply(s, 31, b.base, b.len, &result), ST_OK);
	assert_golden("session-result.v1", &result);
	buf_reset(&b);
	h.origin.seq++;
	command_put(&b, &h, &id, &key, (const uint8_t *)"value", 5);
	buf_reset(&result);
	assert_int_equal(store_apply(s, 32, b.base, b.len, &result), ST_OK);
	assert_golden("session-conflict.v1", &result);
	buf_close(&b);
	buf_close(&result);
	return s;
}

/* Return a new store with the session, stream and upload commands applied. */
static struct store *build_full_store(void)
{
	struct store *s = build_session_store();
	struct buf result;
	const char *name;
	struct buf b;
	unsigned i;

	buf_init(&b, COMMAND_MAX);
	buf_init(&result, STORE_RESULT_MAX);
	for (i = 0; encode_stream_command(i, &b, &name); i++) {
		buf_reset(&result);
		assert_int_equal(store_apply(s, 50 + i, b.base, b.len, &result), ST_OK);
	}
	buf_close(&b);
	buf_close(&result);
	return s;
}

TEST(backup_matches_golden_file_and_restores)
{
	const struct archive_header from = {.cluster_id = 1, .promise_max_ms = 1};
	static uint8_t bytes[1 << 16];
	struct store *want = build_full_store();
	struct archive_header header;
	struct session_view view;
	struct value_view value;
	struct parse_error fault;
	struct store *s;
	struct buf b;
	size_t n;

	buf_init(&b, SIZE_MAX);
	assert_int_equal(archive_write(want, &from, &b), ST_OK);
	assert_golden("session-backup.v2", &b);
	n = read_file("session-backup.v2", bytes, sizeof bytes);
	assert_int_equal(store_new(&s), ST_OK);
	assert_int_equal(archive_restore(bytes, n, s, &header, &fault), ST_OK);
	assert_true(store_digest(s) == store_digest(want));
	assert_int_equal(store_get_session(s, &id, &view), ST_OK);
	assert_true(view.owner == 78 && view.epoch == (uint64_t)13 << EPOCH_POSITION_BITS &&
	            view.ttl_ms == 60000 && view.created_ms == 1800000000001);
	assert_int_equal(store_get_value_view(s, &id, (const uint8_t *)"key", 3, &value), ST_OK);
	assert_true(value.revision == 31);
	assert_int_equal(streams_count(store_streams(s, &id)), 1);
	buf_close(&b);
	store_free(want);
	store_free(s);
}
