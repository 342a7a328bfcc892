/* Routes chunk_disk completions to the component that started the operation. */
#include "replication/consensus/internal.h"

#include <stdlib.h>

static void on_chunk_stored(void *arg, uint64_t tag, enum status st, uint8_t *bytes, size_t len)
{
	struct consensus *c = arg;

	if ((tag & ((1U << REQUESTER_BITS) - 1)) == REQUESTER_SNAPSHOTTER)
		snapshotter_on_stored(c, tag >> REQUESTER_BITS, st, bytes, len);
	else
		fetch_on_stored(c, tag >> REQUESTER_BITS, st, bytes, len);
}

static void on_chunks_synced(void *arg, uint64_t tag, enum status st)
{
	struct consensus *c = arg;

	if ((tag & ((1U << REQUESTER_BITS) - 1)) == REQUESTER_SNAPSHOTTER)
		snapshotter_on_synced(c, st);
	else
		fetch_on_synced(c, tag >> REQUESTER_BITS, st);
}

static void on_chunk_read(void *arg, uint64_t tag, enum status st, uint8_t *bytes, size_t len)
{
	struct consensus *c = arg;

	if ((tag & ((1U << REQUESTER_BITS) - 1)) == REQUESTER_FETCH) {
		fetch_on_read(c, tag >> REQUESTER_BITS, st, bytes, len);
		return;
	}
	blocks_on_read(c, tag >> REQUESTER_BITS, st, bytes, len);
	free(bytes);
}

void chunks_register_callbacks(struct consensus *c)
{
	const struct chunk_disk_ops ops = {c, on_chunk_stored, on_chunks_synced, on_chunk_read};

	c->chunks->set_listener(c->chunks, &ops);
}

void chunks_close(struct consensus *c)
{
	c->chunks->set_listener(c->chunks, NULL);
	snapshotter_close(c);
	fetch_end(c);
	blocks_close(c);
}
