/* Serves snapshot chunks, block by block, to members that fetch a snapshot from this node. */
#include "lib/base/array.h"
#include "replication/consensus/internal.h"

#include <stdlib.h>
#include <string.h>

/* A pending disk read: a block requested by a member, or an entire chunk to verify. */
struct block_read {
	bool used;
	bool verify_only; /* verify the checksum; send nothing */
	raft_id to;
	char name[NODE_NAME_MAX];
	struct chunk_request request;
};

static void send_block(struct consensus *c, raft_id to, const char *name,
                       const struct chunk_block *block)
{
	buf_reset(&c->out);
	wire_encode_chunk_block(&c->out, block);
	if (buf_status(&c->out) == ST_OK)
		c->ops.send(c->ops.arg, to, name, c->out.base, c->out.len, TRAFFIC_BULK);
}

/* Report that a chunk is unavailable. The member then waits for a newer manifest, so allow one to
 * be sent immediately, unless it would list a damaged chunk again. */
static void send_chunk_unavailable(struct consensus *c, raft_id to, const char *name,
                                   const struct chunk_request *request)
{
	const struct chunk_block empty = {.name = request->name};
	struct peer *peer = consensus_get_peer(c, to);

	if (peer != NULL && c->snapshotter.repair == REPAIR_NONE)
		peer->snapshot_index = 0;
	send_block(c, to, name, &empty);
}

static const struct manifest *find_manifest_with_chunk(const struct consensus *c,
                                                       const struct chunk_name *name)
{
	const struct manifest *all[] = {c->snapshotter.latest, c->snapshotter.previous};
	size_t i;

	for (i = 0; i < ARRAY_LEN(all); i++) {
		if (all[i] != NULL &&
		    all[i]->chunks[name->chunk].modified_index == name->modified_index &&
		    all[i]->chunks[name->chunk].checksum == name->checksum)
			return all[i];
	}
	return NULL;
}

static struct block_read *find_free_read_slot(struct consensus *c)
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
	uint64_t tag = (uint64_t)(r - c->block_reads) << REQUESTER_BITS | REQUESTER_BLOCKS;
	enum status st;

	st = c->chunks->read(c->chunks, &r->request.name, r->request.offset, len, tag);
	r->used = st == ST_OK;
	return st;
}

enum status blocks_on_request(struct consensus *c, raft_id from, const char *from_name,
                              const struct chunk_request *request)
{
	const struct manifest *m = find_manifest_with_chunk(c, &request->name);
	struct block_read *r;

	c->snapshotter.catch_up_ms = consensus_now_ms(c);
	if (m == NULL || request->offset >= m->chunks[request->name.chunk].len) {
		send_chunk_unavailable(c, from, from_name, request);
		return ST_OK;
	}
	r = find_free_read_slot(c);
	if (r == NULL)
		return ST_BUSY; /* the member will retry */
	r->verify_only = false;
	r->to = from;
	r->request = *request;
	memcpy(r->name, from_name, strlen(from_name) + 1);
	if (request->len > m->chunks[request->name.chunk].len - request->offset)
		r->request.len = (uint32_t)(m->chunks[request->name.chunk].len - request->offset);
	return begin_read(c, r, r->request.len);
}

enum status blocks_on_corruption_report(struct consensus *c, const struct chunk_name *name)
{
	struct block_read *r;

	if (find_manifest_with_chunk(c, name) == NULL)
		return ST_NOT_FOUND;
	r = find_free_read_slot(c);
	if (r == NULL)
		return ST_BUSY;
	memset(&r->request, 0, sizeof r->request);
	r->request.name = *name;
	r->verify_only = true;
	return begin_read(c, r, SIZE_MAX);
}

/* Return what a completed read shows to be wrong with its chunk file, or NULL. */
static const char *diagnose_read(const struct block_read *r, enum status st, const uint8_t *bytes,
                                 size_t len)
{
	if (st == ST_NOT_FOUND)
		return "is missing or truncated";
	if (st != ST_OK)
		return "cannot be read";
	if (r->verify_only && chunk_checksum(bytes, len) != r->request.name.checksum)
		return "is corrupt";
	return NULL;
}

void blocks_on_read(struct consensus *c, uint64_t tag, enum status st, const uint8_t *bytes,
                    size_t len)
{
	struct block_read *r = &c->block_reads[tag];
	struct chunk_block block = {.name = r->request.name, .offset = r->request.offset};
	const struct manifest *m = find_manifest_with_chunk(c, &r->request.name);
	const char *problem;

	r->used = false;
	if (st == ST_NOMEM || st == ST_NO_FILES)
		return; /* the member will retry */
	problem = diagnose_read(r, st, bytes, len);
	/* A chunk that only an older snapshot lists has already been replaced. */
	if (problem != NULL && m != NULL && m == c->snapshotter.latest)
		snapshotter_repair(c, &r->request.name, problem);
	if (r->verify_only || c->failed)
		return;
	if (problem != NULL || m == NULL) {
		send_chunk_unavailable(c, r->to, r->name, &r->request);
		return;
	}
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
