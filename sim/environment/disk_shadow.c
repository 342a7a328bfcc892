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
struct disk_mark mark_next(const struct disk_mark *before, const struct raft_entry *e)
{
	uint64_t parts[4] = {before->chain, e->term, e->type, XXH3_64bits(e->buf.base, e->buf.len)};
	struct disk_mark mark = {.term = e->term,
	                         .chain = XXH3_64bits(parts, sizeof parts) | 1,
	                         .config = before->config};

	if (e->type == RAFT_CHANGE)
		mark.config = config_hash(&e->buf);
	return mark;
}

void shadow_add(struct disk_shadow *s, const struct disk_mark *mark)
{
	if (s->n == s->cap) {
		s->cap = s->cap == 0 ? 64 : 2 * s->cap;
		s->marks = realloc(s->marks, s->cap * sizeof *s->marks);
		assert(s->marks != NULL);
	}
	s->marks[s->n++] = *mark;
}

struct disk_mark disk_last(const struct disk *d)
{
	const struct disk_shadow *s = &d->shadow;

	return s->n > 0 ? s->marks[s->n - 1] : s->base;
}

void shadow_load(struct disk *d)
{
	struct disk_shadow *s = &d->shadow;
	const struct disk_image *m = &d->image;

	s->n = 0;
	s->start = m->start;
	s->base = m->has_snapshot && m->snapshot.index + 1 == m->start
	              ? m->snapshot_mark
	              : (struct disk_mark){0, 0, 0};
	for (size_t i = 0; i < m->n; i++)
		shadow_add(s, &m->entries[i].mark);
}

/* --- raft_io hooks --------------------------------------------------------------------------- */

static struct disk *of(struct raft_io *io)
{
	return CONTAINER_OF(io, struct disk, log.io);
}

bool disk_effect(struct disk *d)
{
	if (!d->dead && d->ops.effect != NULL)
		d->dead = !d->ops.effect(d->ops.arg);
	return !d->dead;
}

static int ask_append(struct raft_io *io, struct raft_io_append *request,
                      const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
	struct disk *d = of(io);
	const bool alive = disk_effect(d);

	for (unsigned i = 0; i < n; i++) {
		struct disk_mark before = disk_last(d);
		struct disk_mark mark = mark_next(&before, &entries[i]);

		shadow_add(&d->shadow, &mark);
		if (alive && d->ops.appended != NULL)
			d->ops.appended(d->ops.arg, d->shadow.start + d->shadow.n - 1, &mark);
	}
	return d->writer.append(io, request, entries, n, cb);
}

static int ask_truncate(struct raft_io *io, raft_index index)
{
	struct disk *d = of(io);

	(void)disk_effect(d);
	assert(index >= d->shadow.start);
	if (index < d->shadow.start + d->shadow.n)
		d->shadow.n = index - d->shadow.start;
	return d->writer.truncate(io, index);
}

static int ask_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                   const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
	struct disk *d = of(io);
	struct disk_mark mark;

	(void)disk_effect(d);
	if (trailing == 0) {
		mark = shadow_snapshot(d, snapshot);
		d->shadow.n = 0;
		d->shadow.start = snapshot->index + 1;
		d->shadow.base = mark;
	}
	return d->writer.snapshot_put(io, trailing, request, snapshot, cb);
}

void shadow_wrap(struct disk *d)
{
	d->writer = d->log.io;
	d->log.io.append = ask_append;
	d->log.io.truncate = ask_truncate;
	d->log.io.snapshot_put = ask_put;
}

/* --- Queries --------------------------------------------------------------------------------- */

/* The local entry at the snapshot's index may belong to a stale suffix that the snapshot replaces.
 * In that case, use the committed log. */
struct disk_mark shadow_snapshot(const struct disk *d, const struct raft_snapshot *snapshot)
{
	struct disk_mark mark = {0, 0, 0};

	if (snapshot->index + 1 == d->shadow.start && d->shadow.base.term == snapshot->term)
		return d->shadow.base;
	if ((!disk_mark_at(d, snapshot->index, &mark) || mark.term != snapshot->term) &&
	    d->ops.committed != NULL)
		d->ops.committed(d->ops.arg, snapshot->index, &mark);
	return mark;
}

bool disk_mark_at(const struct disk *d, raft_index index, struct disk_mark *ret)
{
	const struct disk_shadow *s = &d->shadow;

	if (index < s->start || index >= s->start + s->n)
		return false;
	*ret = s->marks[index - s->start];
	return true;
}

bool disk_holds(const struct disk *d, raft_index index, uint64_t chain)
{
	const struct disk_image *m = &d->image;

	if (m->has_snapshot && m->snapshot.index >= index)
		return true;
	return index >= m->start && index < m->start + m->n &&
	       m->entries[index - m->start].mark.chain == chain;
}
