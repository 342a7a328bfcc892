/* Fuzz the store's snapshot decoders and commands. The first byte selects the input type.
 *
 * 0: A manifest. Its checksum is corrected first. If it decodes, it must survive a round trip.
 *
 * 1: A 16-bit chunk number and a chunk. An accepted chunk must survive a round trip, and a rejected
 * one must leave the store empty.
 *
 * 2: Commands with 16-bit length prefixes. The resulting state must survive a snapshot, and its
 * digests must match recomputed ones. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "replication/store/chunk.h"
#include "replication/store/digest_checkpoint.h"
#include "store_digests.h"
#include "support/state.h"

enum { INDEX = 1 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct store *create_store(void)
{
	struct store *s;
	enum status st = test_store_new(&s);

	assert(st == ST_OK);
	(void)st;
	return s;
}

static void set_checksum(uint8_t *bytes, size_t len)
{
	uint64_t sum = XXH64(bytes, len - 8, 0);
	unsigned i;

	for (i = 0; i < 8; i++)
		bytes[len - 8 + i] = (uint8_t)(sum >> (56 - 8 * i));
}

static void fuzz_manifest(const uint8_t *data, size_t size)
{
	struct manifest *m = malloc(2 * sizeof *m);
	uint8_t *bytes = malloc(size + 1);
	struct parse_error fault;
	enum status st;
	struct buf b;

	assert(m != NULL && bytes != NULL);
	if (size > 0)
		memcpy(bytes, data, size);
	if (size >= 8)
		set_checksum(bytes, size);
	if (manifest_decode(bytes, size, &m[0], &fault) == ST_OK) {
		buf_init(&b, MANIFEST_MAX);
		manifest_encode(&m[0], &b);
		st = manifest_decode(b.base, b.len, &m[1], &fault);
		assert(st == ST_OK && m[0].state_version == m[1].state_version);
		assert(m[0].index == m[1].index && m[0].digest == m[1].digest);
		assert(memcmp(m[0].chunks, m[1].chunks, sizeof m[0].chunks) == 0);
		assert(b.len == size && memcmp(b.base, bytes, size) == 0);
		buf_close(&b);
	}
	free(bytes);
	free(m);
}

static uint64_t digest_of(const struct store *s, unsigned chunk)
{
	return chunk == 0 ? store_meta_digest(s) : store_bucket_digest(s, chunk - 1);
}

static void encode_chunk(const struct store *s, unsigned chunk, struct buf *b)
{
	struct gather_buf_pos position = {0};
	struct gather_buf d;
	uint8_t *at;

	gather_buf_init(&d);
	chunk_encode(s, chunk, &d);
	assert(buf_status(&d.buf) == ST_OK);
	at = buf_extend(b, gather_buf_len(&d));
	assert(at != NULL);
	(void)gather_buf_read(&d, &position, at, gather_buf_len(&d));
	gather_buf_close(&d);
}

static enum status decode_chunk(struct store *s, unsigned chunk, struct cursor *c)
{
	struct chunk_reader r = {0};
	enum status st = chunk_decode(s, chunk, c, &r);

	if (st == ST_OK)
		st = chunk_reader_step(&r, SIZE_MAX);
	chunk_reader_close(&r);
	return st;
}

static void check_chunk_round_trip(const struct store *s, unsigned chunk)
{
	struct store *copy = create_store();
	struct cursor c;
	enum status st;
	struct buf b;

	copy->index = INDEX;
	buf_init(&b, SIZE_MAX);
	encode_chunk(s, chunk, &b);
	c = cursor_of(b.base, b.len);
	st = decode_chunk(copy, chunk, &c);
	assert(st == ST_OK && digest_of(copy, chunk) == digest_of(s, chunk));
	assert(store_bytes(copy) == store_bytes(s) &&
	       store_session_count(copy) == store_session_count(s));
	if (chunk > 0)
		assert(store_bucket_recompute_digest(copy, chunk - 1) == digest_of(s, chunk));
	buf_close(&b);
	store_free(copy);
}

static void fuzz_chunk(const uint8_t *data, size_t size)
{
	struct store *s;
	struct cursor c;
	unsigned chunk;

	if (size < 2)
		return;
	s = create_store();
	s->index = INDEX;
	chunk = ((unsigned)data[0] << 8 | data[1]) % SNAPSHOT_CHUNKS;
	c = cursor_of(data + 2, size - 2);
	if (decode_chunk(s, chunk, &c) == ST_OK) {
		check_chunk_round_trip(s, chunk);
	} else {
		chunk_discard(s, chunk);
		assert(store_session_count(s) == 0 && store_bytes(s) == 0 && s->digest == 0);
	}
	store_free(s);
}

/* Take a snapshot of the store, load it into a new store and compare the digests. */
static void check_snapshot_round_trip(struct store *s)
{
	struct manifest *m = malloc(sizeof *m);
	struct buf *chunks = calloc(SNAPSHOT_CHUNKS, sizeof *chunks);
	struct store *copy = create_store();
	struct snapshot_loader *l;
	struct store_snapshot *snapshot;
	struct parse_error fault;
	enum status st;
	unsigned chunk;
	struct buf b;
	unsigned i;

	assert(m != NULL && chunks != NULL);
	st = snapshot_begin(s, &snapshot);
	assert(st == ST_OK);
	for (;;) {
		buf_init(&b, SIZE_MAX);
		st = snapshot_next_chunk(snapshot, &b, &chunk);
		if (st != ST_OK)
			break;
		chunks[chunk] = b;
	}
	assert(st == ST_NOT_FOUND);
	*m = *snapshot_manifest(snapshot);
	snapshot_end(snapshot);
	st = snapshot_load_begin(m, state_version_newest, &l);
	assert(st == ST_OK);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++) {
		if (m->chunks[i].len == 0)
			continue;
		st = snapshot_load_chunk(l, i, chunks[i].base, chunks[i].len, &fault);
		assert(st == ST_OK);
		buf_close(&chunks[i]);
	}
	st = snapshot_load_finish(l, copy, &fault);
	assert(st == ST_OK && store_digest(copy) == store_digest(s));
	store_free(copy);
	free(chunks);
	free(m);
}

static void fuzz_commands(const uint8_t *data, size_t size)
{
	struct store *s = create_store();
	uint64_t index = 2;
	unsigned i;

	while (size >= 2) {
		size_t len = (size_t)data[0] << 8 | data[1];
		struct store_reply reply;
		struct parse_error fault;
		struct buf result;
		enum status st;

		data += 2;
		size -= 2;
		if (len > size)
			len = size;
		buf_init(&result, STORE_RESULT_MAX);
		st = store_apply(s, index++, data, len, &result);
		assert(st == ST_OK);
		st = store_result_decode(result.base, result.len, &reply);
		assert(st == ST_OK);
		if (command_check(data, len, &fault) != ST_OK)
			assert(reply.result != RESULT_OK);
		buf_close(&result);
		data += len;
		size -= len;
	}
	for (i = 0; i < STORE_BUCKETS; i++)
		assert(store_bucket_recompute_digest(s, i) == store_bucket_digest(s, i));
	check_snapshot_round_trip(s);
	store_free(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size == 0)
		return 0;
	if (data[0] == 0)
		fuzz_manifest(data + 1, size - 1);
	else if (data[0] == 1)
		fuzz_chunk(data + 1, size - 1);
	else if (data[0] == 2)
		fuzz_commands(data + 1, size - 1);
	return 0;
}
