/* The libraft state machine: batches commands into log entries, applies entries to the store, and
 * takes and restores snapshots.
 *
 * Commands proposed between two flushes share one log entry, and thus one disk write, message and
 * commit. The entry format is:
 *
 *   u8 version (1), u8 flags, u16 n, n times (u32 length, command), zeros up to a multiple of 8,
 *   the entry's own index (entry_index.h)
 *
 * The commands are applied in order, all at the entry's index. Their outcomes are delivered after
 * libraft returns. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cursor.h"
#include "replication/consensus/entry_index.h"
#include "replication/consensus/internal.h"
#include "replication/consensus/segment.h"
#include "replication/store/command.h"

enum { BATCH_VERSION = 1, BATCH_FRAME = 4, BATCH_ALIGN = 8 };

/* Zeroes for padding an entry. */
static const uint8_t padding[BATCH_ALIGN];

void outcome_queue_add(struct consensus *c, const struct proposal_outcome *o, const uint8_t *result)
{
	struct outcome_queue *pending = &c->outcomes;

	if (pending->n == pending->cap) {
		size_t cap = pending->cap == 0 ? 64 : 2 * pending->cap;
		struct proposal_outcome *items = realloc(pending->items, cap * sizeof *items);

		if (items == NULL) {
			consensus_fatal(c, "out of memory while queuing a proposal outcome");
			return;
		}
		pending->items = items;
		pending->cap = cap;
	}
	pending->items[pending->n] = *o;
	pending->items[pending->n].offset = pending->results.len;
	buf_bytes(&pending->results, result, o->len);
	if (buf_status(&pending->results) != ST_OK) {
		consensus_fatal(c, "out of memory while storing a command result");
		return;
	}
	pending->n++;
}

void outcome_queue_deliver(struct consensus *c)
{
	struct outcome_queue pending = c->outcomes;
	size_t i;

	if (pending.n == 0)
		return;
	/* Detach the list, because a callback may propose commands and add new outcomes. */
	memset(&c->outcomes, 0, sizeof c->outcomes);
	buf_init(&c->outcomes.results, INFLIGHT_BYTES_MAX);
	for (i = 0; i < pending.n; i++) {
		const struct proposal_outcome *o = &pending.items[i];

		c->ops.on_proposal_done(c->ops.arg, o->tag, o->st, o->index,
		                        o->len > 0 ? pending.results.base + o->offset : NULL,
		                        o->len);
	}
	if (c->outcomes.n == 0) {
		buf_close(&c->outcomes.results);
		free(c->outcomes.items);
		pending.n = 0;
		buf_reset(&pending.results);
		c->outcomes = pending;
		return;
	}
	buf_close(&pending.results);
	free(pending.items);
}

static void fail_proposals(struct consensus *c, const uint64_t *tags, size_t n, enum status st)
{
	size_t i;

	for (i = 0; i < n; i++) {
		const struct proposal_outcome o = {.tag = tags[i], .st = st};

		outcome_queue_add(c, &o, NULL);
	}
}

/* Move an entry to the retired list. It cannot be freed until libraft returns, because libraft may
 * still access the request. */
static void inflight_retire(struct consensus *c, struct inflight_entry *f)
{
	queue_remove(&f->link);
	f->next_retired = c->retired;
	c->retired = f;
	c->n_inflight--;
	c->inflight_commands -= f->n;
	c->inflight_bytes -= f->size;
}

void inflight_fail_all(struct consensus *c, enum status st)
{
	struct queue *front;

	while ((front = queue_front(&c->inflights)) != NULL) {
		struct inflight_entry *f = CONTAINER_OF(front, struct inflight_entry, link);

		fail_proposals(c, f->tags, f->n, st);
		inflight_retire(c, f);
	}
}

static bool is_leader_in_entry_term(const struct consensus *c, const struct inflight_entry *f)
{
	return c->raft.state == RAFT_LEADER && c->raft.current_term == f->term;
}

static void free_retired(struct consensus *c)
{
	struct inflight_entry *f;

	while ((f = c->retired) != NULL) {
		c->retired = f->next_retired;
		free(f);
	}
}

void inflight_poll(struct consensus *c)
{
	struct queue *front = queue_front(&c->inflights);

	if (front != NULL &&
	    !is_leader_in_entry_term(c, CONTAINER_OF(front, struct inflight_entry, link)))
		inflight_fail_all(c, ST_UNKNOWN);
	if (c->raft.state != RAFT_LEADER && c->batch.n > 0) {
		fail_proposals(c, c->batch.tags, c->batch.n, ST_NOT_LEADER);
		c->batch.n = 0;
	}
	if (c->raft.state != RAFT_LEADER)
		c->announcement.quiet_first = c->announcement.quiet_last = 0;
	free_retired(c);
}

void fsm_fail_unsupported_version(struct consensus *c)
{
	char reason[128];

	snprintf(reason, sizeof reason,
	         "the cluster's state has version %u, this node supports up to %u",
	         store_unsupported_version(c->store), store_max_version(c->store));
	consensus_fatal(c, reason);
}

/* Return the state version after a command entry, given the one before it. */
static uint64_t state_version_after(const struct raft_buffer *entry, uint64_t version)
{
	struct cursor cur = cursor_of(entry->base, entry->len);
	const uint8_t *bytes;
	uint8_t format;
	uint8_t flags;
	uint32_t len;
	uint16_t n;

	if (cursor_u8(&cur, &format) != ST_OK || format != BATCH_VERSION ||
	    cursor_u8(&cur, &flags) != ST_OK || cursor_u16(&cur, &n) != ST_OK)
		return version;
	for (uint16_t i = 0; i < n; i++) {
		if (cursor_u32(&cur, &len) != ST_OK || cursor_bytes(&cur, len, &bytes) != ST_OK)
			break;
		if (command_upgrade_version(bytes, len) > version)
			version = command_upgrade_version(bytes, len);
	}
	return version;
}

uint64_t fsm_loaded_state_version(const struct loaded_state *loaded)
{
	uint64_t version = STATE_VERSION_NONE;

	if (loaded->snapshot != NULL) {
		const struct raft_buffer *manifest = &loaded->snapshot->bufs[0];

		version = manifest_state_version(manifest->base, manifest->len);
	}
	for (size_t i = 0; i < loaded->n; i++) {
		if (loaded->entries[i].type == RAFT_COMMAND)
			version = state_version_after(&loaded->entries[i].buf, version);
	}
	return version;
}

/* Apply one command of an entry. tag is non-NULL if a local proposal awaits the result. */
static void apply_command(struct consensus *c, raft_index index, const uint8_t *bytes, size_t len,
                          const uint64_t *tag)
{
	struct buf result;
	enum status st;

	buf_init(&result, STORE_RESULT_MAX);
	snapshotter_on_applied(c, len);
	segment_count_command(len);
	st = store_apply(c->store, index, bytes, len, &result);
	if (st != ST_OK) {
		consensus_fatal(c, "out of memory while applying a command");
	} else if (store_unsupported_version(c->store) != 0) {
		fsm_fail_unsupported_version(c);
	} else if (tag != NULL) {
		const struct proposal_outcome o = {
		    .tag = *tag, .st = ST_OK, .index = index, .len = result.len};

		outcome_queue_add(c, &o, result.base);
	}
	buf_close(&result);
}

/* Return the local proposals waiting for the entry at index, or NULL. */
static struct inflight_entry *find_inflight(struct consensus *c, raft_index index, size_t n)
{
	struct queue *front = queue_front(&c->inflights);
	struct inflight_entry *f;

	if (front == NULL)
		return NULL;
	f = CONTAINER_OF(front, struct inflight_entry, link);
	return f->index == index && f->n == n && is_leader_in_entry_term(c, f) ? f : NULL;
}

/* Return the number of commands in the batch that clients are waiting for. */
static size_t count_awaited(const struct command_batch *b)
{
	return b->n == 0 ? 0 : b->n - b->n_deferred;
}

/* Update the group commit state after f commits, before its clients receive replies. Pipelining
 * clients keep sending during a commit, so waiting for them gains nothing; if that happens
 * repeatedly, suspend waiting for a while. */
static void group_commit_update(struct consensus *c, const struct inflight_entry *f)
{
	struct group_commit *g = &c->group_commit;
	const int64_t now_us = c->ops.now_us(c->ops.arg);
	const size_t waiting = count_awaited(&c->batch);
	int64_t wait_us = now_us - f->submitted_us;

	g->expected = 0;
	if (f->grouped)
		g->misses = waiting > f->n_awaited / GROUP_COMMIT_MISS_DIVISOR ? g->misses + 1 : 0;
	if (g->misses == GROUP_COMMIT_MISSES_MAX) {
		g->misses = 0;
		g->cooldown = GROUP_COMMIT_COOLDOWN;
	}
	if (g->cooldown > 0) {
		g->cooldown--;
		return;
	}
	if (wait_us > GROUP_COMMIT_DELAY_MAX_US)
		wait_us = GROUP_COMMIT_DELAY_MAX_US;
	g->expected = f->n_awaited + waiting;
	g->deadline_us = now_us + wait_us;
}

static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
	struct consensus *c = fsm->data;
	struct cursor cur = cursor_of(buf->base, buf->len);
	raft_index index = raft_last_applied(&c->raft) + 1;
	struct inflight_entry *f;
	uint8_t version;
	uint8_t flags;
	uint16_t n;
	uint16_t i;

	*result = NULL;
	if (c->failed)
		return 0;
	if (cursor_u8(&cur, &version) != ST_OK || version != BATCH_VERSION ||
	    cursor_u8(&cur, &flags) != ST_OK || cursor_u16(&cur, &n) != ST_OK) {
		consensus_anomaly(c, "skipping log entry %llu: not a command batch", index);
		return 0;
	}
	f = find_inflight(c, index, n);
	for (i = 0; i < n; i++) {
		const uint8_t *bytes;
		uint32_t len;

		if (cursor_u32(&cur, &len) != ST_OK || cursor_bytes(&cur, len, &bytes) != ST_OK) {
			consensus_anomaly(c, "log entry %llu is truncated", index);
			break;
		}
		apply_command(c, index, bytes, len, f == NULL ? NULL : &f->tags[i]);
	}
	if (f != NULL) {
		group_commit_update(c, f);
		inflight_retire(c, f);
	}
	return 0;
}

static int fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
	struct consensus *c = fsm->data;
	struct raft_buffer *one;
	int rv = RAFT_NOMEM;

	/* Take no snapshot during startup. libraft retries on the next commit. */
	if (!c->started)
		return RAFT_BUSY;
	/* libraft takes a snapshot before it marks a newly applied configuration as committed. The
	 * snapshot would contain the previous configuration, and after log compaction this node
	 * would compute quorums from it permanently. libraft retries on the next commit. */
	if (c->raft.configuration_uncommitted_index != 0)
		return RAFT_BUSY;
	one = raft_malloc(sizeof *one);
	if (one == NULL)
		return RAFT_NOMEM;
	/* This is a placeholder; snapshotter_put() supplies the actual contents. */
	one->base = calloc(1, 1);
	one->len = 1;
	if (one->base == NULL)
		goto err_one;
	rv = snapshotter_begin(c);
	if (rv != 0)
		goto err_base;
	*bufs = one;
	*n_bufs = 1;
	return 0;
err_base:
	free(one->base);
err_one:
	raft_free(one);
	return rv;
}

static int fsm_snapshot_finalize(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n_bufs)
{
	unsigned i;

	(void)fsm;
	for (i = 0; i < *n_bufs; i++)
		free((*bufs)[i].base);
	raft_free(*bufs);
	*bufs = NULL;
	*n_bufs = 0;
	return 0;
}

static int load_error_to_raft(enum status st)
{
	if (st == ST_NOMEM)
		return RAFT_NOMEM;
	return st == ST_NO_FILES ? RAFT_IOERR : RAFT_CORRUPT;
}

/* Restore the store from a snapshot manifest. Takes ownership of buf on success. */
static int fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
	struct consensus *c = fsm->data;
	enum status st = c->started ? fetch_restore(c, buf->base, buf->len)
	                            : snapshotter_load(c, buf->base, buf->len);

	if (st == ST_UNSUPPORTED)
		store_observe_version(c->store, manifest_state_version(buf->base, buf->len));
	if (st == ST_OK && store_unsupported_version(c->store) != 0)
		st = ST_UNSUPPORTED;
	if (c->started && st == ST_UNSUPPORTED)
		fsm_fail_unsupported_version(c);
	if (!c->started && st == ST_OK && store_index(c->store) > c->loaded_index) {
		snprintf(c->start_error, sizeof c->start_error,
		         "snapshot-%llu-%llu: its state is newer than its index", c->loaded_term,
		         c->loaded_index);
		st = ST_CORRUPT;
	}
	if (!c->started && st != ST_OK)
		return load_error_to_raft(st);
	if (st != ST_OK)
		consensus_fatal(c, "the leader's snapshot cannot be restored");
	raft_free(buf->base);
	return 0;
}

void fsm_init(struct consensus *c)
{
	c->fsm.version = 2;
	c->fsm.data = c;
	c->fsm.apply = fsm_apply;
	c->fsm.snapshot = fsm_snapshot;
	c->fsm.snapshot_finalize = fsm_snapshot_finalize;
	c->fsm.restore = fsm_restore;
	queue_init(&c->inflights);
	buf_init(&c->batch.bytes, BATCH_MAX);
	buf_init(&c->outcomes.results, INFLIGHT_BYTES_MAX);
}

void fsm_close(struct consensus *c)
{
	assert(queue_empty(&c->inflights));
	free_retired(c);
	buf_close(&c->batch.bytes);
	free(c->batch.tags);
	buf_close(&c->outcomes.results);
	free(c->outcomes.items);
}

bool consensus_disk_full(const struct consensus *c)
{
	const struct raft_configuration *conf = &c->raft.configuration;
	unsigned reporting = 0;
	unsigned healthy = 0;
	unsigned voters = 0;
	unsigned i;
	unsigned j;

	for (i = 0; i < conf->n; i++) {
		unsigned capacity = 0;
		bool known = false;

		if (conf->servers[i].role != RAFT_VOTER)
			continue;
		voters++;
		if (conf->servers[i].id == c->raft.id) {
			known = true;
			capacity = c->disk->capacity;
		}
		for (j = 0; j < MEMBERS_MAX && !known; j++) {
			known = c->peers[j].id == conf->servers[i].id && c->peers[j].features != 0;
			capacity = c->peers[j].capacity;
		}
		reporting += known;
		healthy += known && capacity >= CAPACITY_MIN_KIB;
	}
	/* Do not report a full disk if too few voters have reported their capacity. */
	return reporting > voters / 2 && healthy <= voters / 2 &&
	       reporting - healthy > (voters - 1) / 2;
}

bool consensus_disk_low(const struct consensus *c)
{
	return c->disk->capacity < CAPACITY_MIN_KIB;
}

static enum status check_proposal_allowed(const struct consensus *c, size_t len)
{
	if (c->failed || c->closing)
		return ST_CLOSED;
	if (!c->started || c->raft.state != RAFT_LEADER || raft_transferee(&c->raft) != 0)
		return ST_NOT_LEADER;
	if (len == 0 || len > COMMAND_MAX)
		return ST_INVALID;
	if (c->n_inflight >= INFLIGHT_ENTRIES_MAX ||
	    c->inflight_commands + c->batch.n >= INFLIGHT_COMMANDS_MAX ||
	    c->inflight_bytes >= INFLIGHT_BYTES_MAX)
		return ST_BUSY;
	return consensus_disk_full(c) ? ST_NO_SPACE : ST_OK;
}

enum status consensus_propose(struct consensus *c, uint64_t tag, const uint8_t *bytes, size_t len,
                              uint8_t **ret)
{
	struct command_batch *b = &c->batch;
	enum status st;
	size_t old_len;

	assert(c->depth == 0);
	st = check_proposal_allowed(c, len);
	if (st != ST_OK)
		return st;
	if (b->n == BATCH_COMMANDS_MAX ||
	    (b->n > 0 &&
	     b->bytes.len + BATCH_FRAME + len + BATCH_ALIGN + ENTRY_INDEX_BYTES > BATCH_MAX)) {
		consensus_flush(c);
		st = check_proposal_allowed(c, len);
		if (st != ST_OK)
			return st;
	}
	if (b->tags == NULL) {
		b->tags = malloc(BATCH_COMMANDS_MAX * sizeof *b->tags);
		if (b->tags == NULL)
			return ST_NOMEM;
	}
	if (b->n == 0) {
		b->started_us = c->ops.now_us(c->ops.arg);
		b->n_deferred = b->n_quiet = 0;
		buf_reset(&b->bytes);
		buf_u32(&b->bytes, (uint32_t)BATCH_VERSION << 24);
	}
	old_len = b->bytes.len;
	buf_bytes32(&b->bytes, bytes, len);
	if (buf_status(&b->bytes) != ST_OK) {
		st = buf_status(&b->bytes);
		b->bytes.st = ST_OK;
		b->bytes.len = old_len;
		return st;
	}
	b->tags[b->n++] = tag;
	*ret = b->bytes.base + b->bytes.len - len;
	return ST_OK;
}

void consensus_defer_proposal(struct consensus *c)
{
	assert(count_awaited(&c->batch) > 0);
	c->batch.n_deferred++;
}

void consensus_quiet_proposal(struct consensus *c)
{
	assert(c->batch.n_quiet < c->batch.n);
	c->batch.n_quiet++;
}

static void note_quiet_entry(struct commit_announcement *announcement, raft_index index)
{
	if (announcement->quiet_last + 1 != index)
		announcement->quiet_first = index;
	announcement->quiet_last = index;
}

/* Encode the batch as the log entry at index, allocated with raft_malloc(). */
static enum status batch_encode(struct command_batch *b, raft_index index, struct raft_buffer *ret)
{
	struct raft_buffer entry;

	buf_bytes(&b->bytes, padding, (BATCH_ALIGN - b->bytes.len % BATCH_ALIGN) % BATCH_ALIGN);
	if (buf_status(&b->bytes) != ST_OK)
		return buf_status(&b->bytes);
	entry.len = b->bytes.len + ENTRY_INDEX_BYTES;
	entry.base = raft_malloc(entry.len);
	if (entry.base == NULL)
		return ST_NOMEM;
	memcpy(entry.base, b->bytes.base, b->bytes.len);
	entry_index_put(entry.base, entry.len, index);
	((uint8_t *)entry.base)[2] = (uint8_t)(b->n >> 8);
	((uint8_t *)entry.base)[3] = (uint8_t)b->n;
	*ret = entry;
	return ST_OK;
}

static enum status batch_submit(struct consensus *c)
{
	const raft_index index = trail_last_index(&c->raft.trail) + 1;
	struct command_batch *b = &c->batch;
	struct raft_buffer entry;
	struct inflight_entry *f;
	enum status st;
	int rv;

	f = calloc(1, sizeof *f + b->n * sizeof f->tags[0]);
	if (f == NULL)
		return ST_NOMEM;
	st = batch_encode(b, index, &entry);
	if (st != ST_OK)
		goto err_inflight;
	f->size = entry.len;
	rv = raft_apply(&c->raft, &f->apply, &entry, 1, NULL);
	if (rv != 0) {
		st = status_from_libraft(rv);
		goto err_entry;
	}
	assert(f->apply.index == index);
	if (b->n_quiet == b->n)
		note_quiet_entry(&c->announcement, index);
	f->index = index;
	f->term = c->raft.current_term;
	f->submitted_us = c->ops.now_us(c->ops.arg);
	f->grouped = c->group_commit.expected > 0;
	c->group_commit.expected = 0;
	f->n = b->n;
	f->n_awaited = count_awaited(b);
	memcpy(f->tags, b->tags, b->n * sizeof f->tags[0]);
	queue_push(&c->inflights, &f->link);
	c->n_inflight++;
	c->inflight_commands += f->n;
	c->inflight_bytes += f->size;
	return ST_OK;
err_entry:
	/* After RAFT_NOMEM, libraft may have kept the entry. Prefer a leak to a double free. */
	if (rv != RAFT_NOMEM)
		raft_free(entry.base);
err_inflight:
	free(f);
	return st;
}

void consensus_flush(struct consensus *c)
{
	enum status st;

	assert(c->depth == 0);
	if (c->batch.n == 0 || c->closing)
		return;
	libraft_enter(c);
	st = c->failed ? ST_UNKNOWN : batch_submit(c);
	if (st == ST_NOMEM)
		consensus_fatal(c, "out of memory while proposing");
	if (st != ST_OK)
		fail_proposals(c, c->batch.tags, c->batch.n,
		               st == ST_NOMEM ? ST_UNKNOWN : ST_NOT_LEADER);
	c->batch.n = 0;
	libraft_leave(c);
}

int64_t batch_deadline_us(const struct consensus *c)
{
	const struct command_batch *b = &c->batch;

	if (b->n == 0)
		return INT64_MAX;
	if (c->raft.state != RAFT_LEADER)
		return 0;
	if (count_awaited(b) == 0)
		return b->started_us + DEFERRED_DELAY_MAX_US;
	if (c->n_inflight < GROUP_COMMIT_INFLIGHT)
		return count_awaited(b) < c->group_commit.expected ? c->group_commit.deadline_us
		                                                   : 0;
	return b->started_us + GROUP_COMMIT_DELAY_MAX_US;
}

void consensus_flush_if_due(struct consensus *c)
{
	if (batch_deadline_us(c) <= c->ops.now_us(c->ops.arg))
		consensus_flush(c);
}
