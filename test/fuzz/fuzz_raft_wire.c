/* Fuzz the Raft wire format: decode a message, iterate over its contents, copy them and encode the
 * message again. The result must equal the input. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "replication/consensus/limits.h"
#include "replication/consensus/wire.h"
#include "replication/consensus/wire_chunk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void assert_same_bytes(const struct buf *b, const uint8_t *data, size_t size)
{
	assert(buf_status(b) == ST_OK);
	assert(b->len == size && memcmp(b->base, data, size) == 0);
}

/* Return true if encoding preserves the entry's payload. libraft leaves the payload of a barrier
 * uninitialized, so the encoder replaces it with zeros. */
static bool is_canonical(const struct wire_entry *entry)
{
	for (size_t i = 0; entry->type == RAFT_BARRIER && i < entry->len; i++) {
		if (entry->bytes[i] != 0)
			return false;
	}
	return true;
}

/* Encode a decoded AppendEntries message into b. Returns false if the result is allowed to differ
 * from the input. */
static bool reencode_entries(struct wire_raft_message *w, struct buf *b)
{
	struct raft_append_entries *a = &w->message.append_entries;
	struct wire_entry_iter walk = wire_iter_begin(w);
	struct wire_entry entry;
	enum status st;
	bool ok = true;
	bool same = true;

	while (wire_iter_next(&walk, &entry)) {
		if (entry.type == RAFT_CHANGE)
			ok &= wire_config_is_valid(entry.bytes, entry.len);
		same &= is_canonical(&entry);
	}
	(void)ok;
	a->n_entries = w->n;
	a->entries = NULL;
	if (w->n > 0) {
		walk = wire_iter_begin(w);
		st = wire_copy_entries(&walk, w->n, &a->entries);
		assert(st == ST_OK);
	}
	wire_encode(b, &w->message, 0, w->n);
	if (w->n > 0) {
		raft_free(a->entries[0].batch);
		raft_free(a->entries);
	}
	return same;
}

static bool reencode_snapshot(struct wire_raft_message *w, struct buf *b)
{
	struct raft_message m = w->message;
	enum status st = wire_copy_snapshot(w, &m.install_snapshot);

	if (wire_snapshot_config_is_valid(w))
		assert(st == ST_OK);
	if (st != ST_OK)
		return false;
	wire_encode(b, &m, 0, 0);
	raft_configuration_close(&m.install_snapshot.conf);
	raft_free(m.install_snapshot.data.base);
	return true;
}

/* Check that libraft can decode every configuration that passes validation. */
static void check_configuration(const uint8_t *data, size_t size)
{
	struct raft_configuration conf;
	struct raft_buffer buf;
	int rv;

	if (!wire_config_is_valid(data, size))
		return;
	buf.base = raft_malloc(size);
	assert(buf.base != NULL);
	memcpy(buf.base, data, size);
	buf.len = size;
	rv = raft_configuration_decode(&buf, &conf);
	assert(rv == 0);
	raft_configuration_close(&conf);
	raft_free(buf.base);
}

/* Round-trip the snapshot transfer messages: chunk requests, data blocks and corruption reports. */
static void check_chunk(const uint8_t *data, size_t size)
{
	struct chunk_block block;
	struct chunk_request want;
	struct chunk_name name;
	struct buf b;

	if (!wire_is_chunk_message(data, size))
		return;
	buf_init(&b, 2 * (size_t)BLOCK_MAX);
	if (data[1] == WIRE_CHUNK_REQUEST && wire_decode_chunk_request(data, size, &want) == ST_OK)
		wire_encode_chunk_request(&b, &want);
	else if (data[1] == WIRE_CHUNK_BLOCK &&
	         wire_decode_chunk_block(data, size, &block) == ST_OK)
		wire_encode_chunk_block(&b, &block);
	else if (data[1] == WIRE_CHUNK_CORRUPT &&
	         wire_decode_chunk_corrupt(data, size, &name) == ST_OK)
		wire_encode_chunk_corrupt(&b, &name);
	if (b.len > 0)
		assert_same_bytes(&b, data, size);
	buf_close(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	bool same = true;
	struct wire_raft_message w;
	struct buf b;

	check_configuration(data, size);
	check_chunk(data, size);
	if (wire_decode(data, size, &w) != ST_OK)
		return 0;
	buf_init(&b, WIRE_MESSAGE_MAX);
	switch (w.kind) {
	case RAFT_APPEND_ENTRIES:
		same = reencode_entries(&w, &b);
		break;
	case RAFT_INSTALL_SNAPSHOT:
		same = reencode_snapshot(&w, &b);
		break;
	case WIRE_LEADER_TRANSFER:
		wire_encode_leader_transfer(&b, &w.transfer);
		break;
	default:
		wire_encode(&b, &w.message, 0, 0);
		break;
	}
	if (same)
		assert_same_bytes(&b, data, size);
	buf_close(&b);
	return 0;
}
