/* Log prefix fingerprints for the durable and submitted entries of a simulated disk. */
#include "sim/environment/disk_shadow.h"

#include <assert.h>
#include <stdlib.h>
#include <xxhash.h>

static uint64_t config_hash(const struct raft_buffer *buf)
{
	struct raft_configuration conf;
	uint64_t hash = 0;
	int rv;

	raft_configuration_init(&conf);
	rv = raft_configuration_decode(buf, &conf);
	assert(rv == 0);
	(void)rv;
	for (unsigned i = 0; i < conf.n; i++)
		hash += disk_member_hash(conf.servers[i].id, conf.servers[i].role == RAFT_VOTER);
	raft_configuration_close(&conf);
	return hash;
}

/* Each hash covers all preceding entries, so identical logs yield the same chain on every node. */
struct log_prefix log_prefix_extend(const struct log_prefix *before, const struct raft_entry *e)
{
	uint64_t parts[4] = {before->chain, e->term, e->type, XXH3_64bits(e->buf.base, e->buf.len)};
	struct log_prefix prefix = {.term = e->term,
	                            .chain = XXH3_64bits(parts, sizeof parts) | 1,
	                            .config = before->config};

	if (e->type == RAFT_CHANGE)
		prefix.config = config_hash(&e->buf);
	return prefix;
}

void shadow_add(struct disk_shadow *s, const struct log_prefix *prefix)
{
	if (s->n == s->cap) {
		s->cap = s->cap == 0 ? 64 : 2 * s->cap;
		s->prefixes = realloc(s->prefixes, s->cap * sizeof *s->prefixes);
		assert(s->prefixes != NULL);
	}
	s->prefixes[s->n++] = *prefix;
}

struct log_prefix disk_last_prefix(const struct disk *d)
{
	const struct disk_shadow *s = &d->shadow;

	return s->n > 0 ? s->prefixes[s->n - 1] : s->base;
}

void shadow_load(struct disk *d)
{
	struct disk_shadow *s = &d->shadow;
	const struct disk_image *m = &d->image;

	s->n = 0;
	s->start = m->start;
	s->base = m->has_snapshot && m->snapshot.index + 1 == m->start
	              ? m->snapshot_prefix
	              : (struct log_prefix){0, 0, 0};
	for (size_t i = 0; i < m->n; i++)
		shadow_add(s, &m->entries[i].prefix);
}

/* --- raft_io hooks --------------------------------------------------------------------------- */

static struct disk *disk_from_io(struct raft_io *io)
{
	return CONTAINER_OF(io, struct disk, log.io);
}

bool disk_before_effect(struct disk *d)
{
	if (!d->dead && d->ops.before_effect != NULL)
		d->dead = !d->ops.before_effect(d->ops.arg);
	return !d->dead;
}

static int hook_append(struct raft_io *io, struct raft_io_append *request,
                       const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
	struct disk *d = disk_from_io(io);
	const bool alive = disk_before_effect(d);

	for (unsigned i = 0; i < n; i++) {
		struct log_prefix before = disk_last_prefix(d);
		struct log_prefix prefix = log_prefix_extend(&before, &entries[i]);

		shadow_add(&d->shadow, &prefix);
		if (alive && d->ops.on_append != NULL)
			d->ops.on_append(d->ops.arg, d->shadow.start + d->shadow.n - 1, &prefix);
	}
	return d->writer.append(io, request, entries, n, cb);
}

static int hook_truncate(struct raft_io *io, raft_index index)
{
	struct disk *d = disk_from_io(io);

	(void)disk_before_effect(d);
	assert(index >= d->shadow.start);
	if (index < d->shadow.start + d->shadow.n)
		d->shadow.n = index - d->shadow.start;
	return d->writer.truncate(io, index);
}

static int hook_snapshot_put(struct raft_io *io, unsigned trailing,
                             struct raft_io_snapshot_put *request,
                             const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct disk *d = disk_from_io(io);
	struct log_prefix prefix;

	(void)disk_before_effect(d);
	if (trailing == 0) {
		prefix = shadow_snapshot_prefix(d, snapshot);
		d->shadow.n = 0;
		d->shadow.start = snapshot->index + 1;
		d->shadow.base = prefix;
	}
	return d->writer.snapshot_put(io, trailing, request, snapshot, cb);
}

void shadow_install_hooks(struct disk *d)
{
	d->writer = d->log.io;
	d->log.io.append = hook_append;
	d->log.io.truncate = hook_truncate;
	d->log.io.snapshot_put = hook_snapshot_put;
}

/* --- Queries --------------------------------------------------------------------------------- */

/* The local entry at the snapshot's index may belong to a stale suffix that the snapshot replaces.
 * In that case, use the committed log. */
struct log_prefix shadow_snapshot_prefix(const struct disk *d, const struct raft_snapshot *snapshot)
{
	struct log_prefix prefix = {0, 0, 0};

	if (snapshot->index + 1 == d->shadow.start && d->shadow.base.term == snapshot->term)
		return d->shadow.base;
	if ((!disk_prefix_at(d, snapshot->index, &prefix) || prefix.term != snapshot->term) &&
	    d->ops.get_committed != NULL)
		d->ops.get_committed(d->ops.arg, snapshot->index, &prefix);
	return prefix;
}

bool disk_prefix_at(const struct disk *d, raft_index index, struct log_prefix *ret)
{
	const struct disk_shadow *s = &d->shadow;

	if (index < s->start || index >= s->start + s->n)
		return false;
	*ret = s->prefixes[index - s->start];
	return true;
}

bool disk_entry_is_durable(const struct disk *d, raft_index index, uint64_t chain)
{
	const struct disk_image *m = &d->image;

	if (m->has_snapshot && m->snapshot.index >= index)
		return true;
	return index >= m->start && index < m->start + m->n &&
	       m->entries[index - m->start].prefix.chain == chain;
}
