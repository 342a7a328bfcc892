/* Serves snapshot chunks, block by block, to members that fetch a snapshot from this node. */
#include "consensus/internal.h"

#include <stdlib.h>
#include <string.h>

/* A pending disk read: a block requested by a member, or an entire chunk to verify. */
struct block_read {
	bool used;
	bool look; /* verify the checksum; send nothing */
	raft_id to;
	char name[NODE_NAME_MAX];
	struct chunk_want want;
};

static void send_block(struct consensus *c, raft_id to, const char *name,
                       const struct chunk_block *block)
{
	buf_reset(&c->out);
	wire_encode_block(&c->out, block);
	if (buf_status(&c->out) == ST_OK)
		c->ops.send(c->ops.arg, to, name, c->out.base, c->out.len, TRAFFIC_BULK);
}

/* Report that a chunk is unavailable. The member then waits for a newer manifest, so allow one to
 * be sent immediately. */
static void send_gone(struct consensus *c, raft_id to, const char *name,
                      const struct chunk_want *want)
{
	const struct chunk_block gone = {.name = want->name};
	struct peer *peer = peer_of(c, to);

	if (peer != NULL)
		peer->snapshot = 0;
	send_block(c, to, name, &gone);
}

static const struct manifest *manifest_with(const struct consensus *c,
                                            const struct chunk_name *name)
{
	const struct manifest *all[] = {c->snapshotter.last, c->snapshotter.before};
	size_t i;

	for (i = 0; i < sizeof all / sizeof all[0]; i++) {
		if (all[i] != NULL && all[i]->chunks[name->chunk].changed == name->changed &&
		    all[i]->chunks[name->chunk].checksum == name->checksum)
			return all[i];
	}
	return NULL;
}

static struct block_read *free_read(struct consensus *c)
{
	unsigned i;

	if (c->block_reads == NULL)
		c->block_reads = calloc(SERVE_READS_MAX, sizeof *c->block_reads);
	for (i = 0; c->block_reads != NULL && i < SERVE_READS_MAX; i++) {
		if (!c->block_reads[i].used)
			return &c->block_reads[i];
	}
	return NULL;
}

static enum status begin_read(struct consensus *c, struct block_read *r, size_t len)
{
	uint64_t tag = (uint64_t)(r - c->block_reads) << ASKER_BITS | ASKER_BLOCKS;
	enum status st;

	st = c->chunks->read(c->chunks, &r->want.name, r->want.offset, len, tag);
	r->used = st == ST_OK;
	return st;
}

enum status blocks_want(struct consensus *c, raft_id from, const char *from_name,
                        const struct chunk_want *want)
{
	const struct manifest *m = manifest_with(c, &want->name);
	struct block_read *r;

	c->snapshotter.wanted_ms = inside_now_ms(c);
	if (m == NULL || want->offset >= m->chunks[want->name.chunk].len) {
		send_gone(c, from, from_name, want);
		return ST_OK;
	}
	r = free_read(c);
	if (r == NULL)
		return ST_BUSY; /* the member will retry */
	r->look = false;
	r->to = from;
	r->want = *want;
	memcpy(r->name, from_name, strlen(from_name) + 1);
	if (want->len > m->chunks[want->name.chunk].len - want->offset)
		r->want.len = (uint32_t)(m->chunks[want->name.chunk].len - want->offset);
	return begin_read(c, r, r->want.len);
}

enum status blocks_bad(struct consensus *c, const struct chunk_name *name)
{
	struct block_read *r;

	if (manifest_with(c, name) == NULL)
		return ST_NOT_FOUND;
	r = free_read(c);
	if (r == NULL)
		return ST_BUSY;
	memset(&r->want, 0, sizeof r->want);
	r->want.name = *name;
	r->look = true;
	return begin_read(c, r, SIZE_MAX);
}

static void look(struct consensus *c, const struct chunk_name *name, enum status st,
                 const uint8_t *bytes, size_t len)
{
	char text[CHUNK_TEXT];

	if (st == ST_NOMEM || st == ST_NO_FILES ||
	    (st == ST_OK && chunk_checksum(bytes, len) == name->checksum))
		return;
	chunk_name_text(name, text);
	inside_trace(c, 1, "%s on the disk is damaged: a new snapshot of the state is taken", text);
	snapshotter_renew(c);
}

void blocks_read(struct consensus *c, uint64_t tag, enum status st, const uint8_t *bytes,
                 size_t len)
{
	struct block_read *r = &c->block_reads[tag];
	struct chunk_block block = {.name = r->want.name, .offset = r->want.offset};
	const struct manifest *m = manifest_with(c, &r->want.name);

	r->used = false;
	if (r->look) {
		look(c, &r->want.name, st, bytes, len);
		return;
	}
	if (st == ST_NOT_FOUND || m == NULL) {
		send_gone(c, r->to, r->name, &r->want);
		return;
	}
	if (st == ST_IO) {
		inside_fatal(c, "cannot read a chunk of the state");
		return;
	}
	if (st != ST_OK)
		return; /* out of memory; the member will retry */
	block.total = m->chunks[block.name.chunk].len;
	block.bytes = bytes;
	block.len = len;
	send_block(c, r->to, r->name, &block);
}

void blocks_close(struct consensus *c)
{
	free(c->block_reads);
	c->block_reads = NULL;
}
