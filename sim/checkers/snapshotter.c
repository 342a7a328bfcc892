/* Checkers for taking and fetching snapshots.
 *
 * Every chunk listed in an on-disk manifest must exist, be durable and match its checksum, and
 * together the chunks must yield the state that other nodes had at that index. After all faults
 * heal, every snapshot and fetch must finish. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* Return the node's consensus module. The checker reads its internals because no public interface
 * exposes snapshot progress. */
#include "replication/consensus/internal.h"
#include "replication/replica/core_internal.h"
#include "sim/checkers/internal.h"
#include "sim/environment/process.h"

static const struct consensus *consensus_of(const struct node *node)
{
	return node->core->consensus;
}

/* --- Stored snapshots ------------------------------------------------------------------------ */

static bool check_chunk(struct node *node, const struct manifest *m, unsigned chunk)
{
	const struct chunk_info *info = &m->chunks[chunk];
	const struct chunk_name name = {chunk, info->modified_index, info->checksum};
	const struct chunk_file *f = sim_chunks_find(&node->disk.chunks, &name);
	const char *problem = NULL;

	if (f == NULL)
		problem = "missing";
	else if (!f->durable)
		problem = "not durable";
	else if (f->len != info->len || chunk_checksum(f->bytes, f->len) != info->checksum)
		problem = "corrupt";
	if (problem != NULL)
		world_fail(node->world, CHECK_SNAPSHOT,
		           "chunk %u of the snapshot at index %" PRIu64 " on %s is %s", chunk,
		           m->index, node->name, problem);
	return problem == NULL;
}

/* Check that the manifest's chunks load into the store state that it describes. */
static void check_content(struct node *node, const struct manifest *m)
{
	struct snapshot_loader *loader;
	struct store *store;
	struct parse_error fault = {ST_OK, 0, "unknown error"};
	enum status st;
	unsigned i;

	st = store_new(&store);
	assert(st == ST_OK);
	st = snapshot_load_begin(m, store_max_version(core_store(node->core)), &loader);
	assert(st == ST_OK);
	for (i = 0; i < SNAPSHOT_CHUNKS && st == ST_OK; i++) {
		const struct chunk_name name = {i, m->chunks[i].modified_index,
		                                m->chunks[i].checksum};
		const struct chunk_file *f = sim_chunks_find(&node->disk.chunks, &name);

		if (m->chunks[i].len > 0)
			st = snapshot_load_chunk(loader, i, f->bytes, f->len, &fault);
	}
	if (st == ST_OK)
		st = snapshot_load_finish(loader, store, &fault);
	else
		snapshot_load_abort(loader);
	if (st != ST_OK)
		world_fail(node->world, CHECK_SNAPSHOT,
		           "snapshot at index %" PRIu64 " on %s cannot be loaded: %s", m->index,
		           node->name, fault.reason);
	store_free(store);
}

static void check_manifest(struct node *node, const struct manifest *m)
{
	const struct log_slot *p = check_get_log_slot(node->world, m->index);

	if (m->index > 0 && p->digest != 0 && p->digest != (m->digest | 1))
		world_fail(node->world, CHECK_SNAPSHOT,
		           "snapshot at index %" PRIu64 " on %s has the wrong store digest",
		           m->index, node->name);
	for (unsigned i = 0; i < SNAPSHOT_CHUNKS; i++) {
		if (m->chunks[i].len > 0 && !check_chunk(node, m, i))
			return;
	}
	if (m->index % SNAPSHOT_VERIFY_INTERVAL == 0)
		check_content(node, m);
}

/* Verify the snapshot on the node's disk if it has changed since the last call. */
static void check_stored_snapshot(struct node *node)
{
	const struct disk_image *image = &node->disk.image;
	struct node_watch *watch = &node->world->checks->watches[node->index];
	struct manifest *m;
	struct parse_error fault;

	if (!image->has_snapshot || image->snapshot.index == watch->snapshot ||
	    node->disk.chunks.lost)
		return;
	watch->snapshot = image->snapshot.index;
	m = malloc(sizeof *m);
	assert(m != NULL);
	if (manifest_decode(image->snapshot.bufs[0].base, image->snapshot.bufs[0].len, m, &fault) ==
	    ST_OK)
		check_manifest(node, m);
	else
		world_fail(node->world, CHECK_SNAPSHOT, "%s has a manifest that cannot be read: %s",
		           node->name, fault.reason);
	free(m);
}

/* --- Snapshots and fetches in progress ------------------------------------------------------- */

static void count_reused_chunks(struct world *w, const struct manifest *new,
                                const struct manifest *old)
{
	for (unsigned i = 0; i < SNAPSHOT_CHUNKS && old != NULL; i++) {
		if (new->chunks[i].len > 0 &&
		    new->chunks[i].modified_index ==
		        old->chunks[i].modified_index &&new->chunks[i].checksum ==
		        old->chunks[i].checksum)
			w->stats.chunks_reused++;
	}
}

static void track_snapshotter(struct node *node)
{
	const struct snapshotter *p = &consensus_of(node)->snapshotter;
	struct node_watch *watch = &node->world->checks->watches[node->index];
	bool taking = p->state != SNAPSHOTTER_IDLE;

	if (watch->snapshotting && !taking) {
		node->world->stats.snapshots++;
		count_reused_chunks(node->world, p->latest, p->previous);
	}
	if (!watch->snapshotting && taking)
		watch->snapshot_start_us = node->world->now_us;
	watch->snapshotting = taking;
}

/* Return the time that a node's fetch spends on round trips. A chunk takes one for each block, and
 * FETCH_PARTS chunks are in flight, of which the longest may be the last to start. */
static int64_t transfer_time_us(const struct node *node, const struct manifest *manifest)
{
	const uint64_t block = node->config.block_bytes != 0 ? node->config.block_bytes : BLOCK_MAX;
	uint64_t longest = 0;
	uint64_t total = 0;

	for (unsigned i = 0; i < SNAPSHOT_CHUNKS; i++) {
		const uint64_t blocks = (manifest->chunks[i].len + block - 1) / block;

		total += blocks;
		if (blocks > longest)
			longest = blocks;
	}
	return (int64_t)((total - longest) / FETCH_PARTS + longest) * node->world->plan.rtt_ms *
	       1000;
}

static bool crosses_slow_link(const struct node *node, const struct fetch *f)
{
	const struct world *w = node->world;
	const unsigned remote = w->plan.remote;

	if (w->plan.rtt_ms == 0)
		return false;
	return remote == 0 || remote == node->index + 1 ||
	       strcmp(f->name, w->nodes[remote - 1].name) == 0;
}

/* Only one transfer counts, so a member that has to start over again and again still fails. */
static void allow_for_transfer(const struct node *node)
{
	const struct fetch *f = &consensus_of(node)->fetch;
	const struct world *w = node->world;
	int64_t transfer_us;

	if (!f->active || !w->healed || !crosses_slow_link(node, f))
		return;
	transfer_us = transfer_time_us(node, f->manifest);
	if (transfer_us > w->checks->transfer_us)
		w->checks->transfer_us = transfer_us;
}

static void track_fetch(struct node *node)
{
	const struct fetch *f = &consensus_of(node)->fetch;
	struct node_watch *watch = &node->world->checks->watches[node->index];
	struct sim_stats *s = &node->world->stats;

	if (watch->fetch_generation != 0 &&
	    (!f->active || f->generation != watch->fetch_generation)) {
		bool done = consensus_of(node)->snapshotter.latest != NULL &&
		            consensus_of(node)->snapshotter.latest->index == watch->fetch_index;

		s->fetches_done += done;
		s->fetches_abandoned += !done;
		world_trace(node->world, node, "fetch", "of snapshot at index %" PRIu64 " %s",
		            watch->fetch_index, done ? "completed" : "aborted");
		watch->fetch_generation = 0;
	}
	if (!f->active || watch->fetch_generation != 0)
		return;
	s->fetches++;
	watch->fetch_generation = f->generation;
	watch->fetch_index = f->manifest->index;
	watch->fetch_start_us = node->world->now_us;
	world_trace(node->world, node, "fetch", "of snapshot at index %" PRIu64 " started from %s",
	            watch->fetch_index, f->name);
}

void snapshot_check_node(struct node *node)
{
	check_stored_snapshot(node);
	track_snapshotter(node);
	track_fetch(node);
	allow_for_transfer(node);
}

void snapshot_check_on_start(struct node *node)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];

	node->world->stats.fetches_interrupted += watch->fetch_generation != 0;
	watch->snapshotting = false;
	watch->fetch_generation = 0;
	watch->snapshot = 0;
}

/* At the end of the run, long after all faults have healed, check that any snapshot or fetch still
 * in progress started recently. */
void snapshot_check_final(struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		const struct node_watch *watch = &w->checks->watches[i];

		if (w->nodes[i].state != PROCESS_UP)
			continue;
		if (watch->snapshotting && w->now_us - watch->snapshot_start_us > SIM_SERVING_US)
			world_fail(w, CHECK_HEALS,
			           "%s has been taking a snapshot for %" PRId64 " ms",
			           w->nodes[i].name, (w->now_us - watch->snapshot_start_us) / 1000);
		if (watch->fetch_generation != 0 &&
		    w->now_us - watch->fetch_start_us > SIM_SERVING_US)
			world_fail(w, CHECK_HEALS,
			           "%s has been fetching a snapshot for %" PRId64 " ms",
			           w->nodes[i].name, (w->now_us - watch->fetch_start_us) / 1000);
	}
}
