/* Routes chunk_disk completions to the component that started the operation. */
#include "consensus/internal.h"

#include <stdlib.h>

static void stored(void *arg, uint64_t tag, enum status st, uint8_t *bytes, size_t len)
{
	struct consensus *c = arg;

	if ((tag & ((1U << ASKER_BITS) - 1)) == ASKER_SNAPSHOTTER)
		snapshotter_stored(c, tag >> ASKER_BITS, st, bytes, len);
	else
		fetch_stored(c, tag >> ASKER_BITS, st, bytes, len);
}

static void synced(void *arg, uint64_t tag, enum status st)
{
	struct consensus *c = arg;

	if ((tag & ((1U << ASKER_BITS) - 1)) == ASKER_SNAPSHOTTER)
		snapshotter_synced(c, st);
	else
		fetch_synced(c, tag >> ASKER_BITS, st);
}

static void chunk_read(void *arg, uint64_t tag, enum status st, uint8_t *bytes, size_t len)
{
	struct consensus *c = arg;

	if ((tag & ((1U << ASKER_BITS) - 1)) == ASKER_FETCH) {
		fetch_read(c, tag >> ASKER_BITS, st, bytes, len);
		return;
	}
	blocks_read(c, tag >> ASKER_BITS, st, bytes, len);
	free(bytes);
}

void chunks_listen(struct consensus *c)
{
	const struct chunk_disk_ops ops = {c, stored, synced, chunk_read};

	c->chunks->listen(c->chunks, &ops);
}

void chunks_close(struct consensus *c)
{
	c->chunks->listen(c->chunks, NULL);
	snapshotter_close(c);
	fetch_end(c);
	blocks_close(c);
}
