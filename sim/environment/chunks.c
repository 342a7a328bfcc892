#include "sim/environment/chunks.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum operation_type { OP_STORE, OP_SYNC, OP_READ };

/* A pending asynchronous chunk operation. */
struct chunk_operation {
	struct queue link;
	enum operation_type type;
	int64_t due_us;
	bool lost; /* submitted after the process crashed */
	struct chunk_name name;
	uint64_t tag;
	uint8_t *bytes; /* data to write for OP_STORE; borrowed */
	size_t len;
	uint64_t offset;
};

static struct sim_chunks *from_chunk_disk(struct chunk_disk *d)
{
	return CONTAINER_OF(d, struct sim_chunks, disk);
}

static struct chunk_file *find_file(const struct sim_chunks *c, const struct chunk_name *name)
{
	QUEUE_EACH (struct chunk_file, f, &c->files, link) {
		if (f->name.chunk == name->chunk &&
		    f->name.modified_index == name->modified_index &&
		    f->name.checksum == name->checksum)
			return f;
	}
	return NULL;
}

static void remove_file(struct chunk_file *f)
{
	queue_remove(&f->link);
	free(f->bytes);
	free(f);
}

static struct chunk_file *add_file(struct sim_chunks *c, const struct chunk_name *name,
                                   const uint8_t *bytes, size_t len)
{
	struct chunk_file *f = find_file(c, name);
	/* The data is synced before the file gets its name, and a rewritten chunk has identical
	 * contents. Whichever of the two files survives a power failure is therefore complete. */
	const bool durable = f != NULL && f->durable;

	if (f != NULL)
		remove_file(f);
	f = calloc(1, sizeof *f);
	assert(f != NULL);
	f->durable = durable;
	f->name = *name;
	f->bytes = malloc(len);
	assert(f->bytes != NULL);
	memcpy(f->bytes, bytes, len);
	f->len = len;
	queue_push(&c->files, &f->link);
	return f;
}

static void disk_listen(struct chunk_disk *d, const struct chunk_disk_ops *ops)
{
	struct sim_chunks *c = from_chunk_disk(d);
	struct queue *front;

	c->has_listener = ops != NULL;
	if (ops != NULL) {
		c->ops = *ops;
		return;
	}
	while ((front = queue_front(&c->pending)) != NULL) {
		struct chunk_operation *op = CONTAINER_OF(front, struct chunk_operation, link);

		queue_remove(&op->link);
		free(op->bytes);
		free(op);
	}
}

static bool disk_has(struct chunk_disk *d, const struct chunk_name *name)
{
	return find_file(from_chunk_disk(d), name) != NULL;
}

static bool notify_submit(struct sim_chunks *c, uint64_t tag, bool sync)
{
	bool lost_power = sync && c->power_off_at_sync;

	if (c->before_effect != NULL && !c->before_effect(c->arg))
		return false;
	c->power_off_at_sync &= !lost_power;
	return c->on_submit == NULL || c->on_submit(c->arg, tag, lost_power);
}

/* Return true if the given failure is armed, and disarm it. */
static bool consume_failure(struct sim_chunks *c, enum chunk_failure failure)
{
	bool failing = c->failures & failure;

	c->failures &= ~(unsigned)failure;
	return failing;
}

static struct chunk_operation *submit_operation(struct sim_chunks *c, enum operation_type type,
                                                uint64_t tag)
{
	struct chunk_operation *op = calloc(1, sizeof *op);

	assert(op != NULL);
	op->type = type;
	op->tag = tag;
	op->lost = !notify_submit(c, tag, type == OP_SYNC);
	op->due_us =
	    *c->now_us + c->slow_us + prng_range(c->random, c->latency_min_us, c->latency_max_us);
	if (op->due_us < c->last_due_us)
		op->due_us = c->last_due_us;
	c->last_due_us = op->due_us;
	queue_push(&c->pending, &op->link);
	if (c->schedule != NULL)
		c->schedule(c->arg, op->due_us);
	return op;
}

static enum status disk_store(struct chunk_disk *d, const struct chunk_name *name, uint8_t *bytes,
                              size_t len, uint64_t tag)
{
	struct chunk_operation *op;

	if (from_chunk_disk(d)->out_of_memory)
		return ST_NOMEM;
	op = submit_operation(from_chunk_disk(d), OP_STORE, tag);
	op->name = *name;
	op->bytes = bytes;
	op->len = len;
	return ST_OK;
}

static enum status disk_sync(struct chunk_disk *d, uint64_t tag)
{
	if (from_chunk_disk(d)->out_of_memory)
		return ST_NOMEM;
	(void)submit_operation(from_chunk_disk(d), OP_SYNC, tag);
	return ST_OK;
}

static enum status disk_read(struct chunk_disk *d, const struct chunk_name *name, uint64_t offset,
                             size_t len, uint64_t tag)
{
	struct chunk_operation *op;

	if (from_chunk_disk(d)->out_of_memory)
		return ST_NOMEM;
	op = submit_operation(from_chunk_disk(d), OP_READ, tag);
	op->name = *name;
	op->offset = offset;
	op->len = len;
	return ST_OK;
}

/* Return a copy of the file's contents, with one byte altered if it is marked corrupt. The caller
 * frees it. */
static uint8_t *read_contents(const struct chunk_file *f)
{
	uint8_t *copy = malloc(f->len);

	assert(copy != NULL);
	memcpy(copy, f->bytes, f->len);
	if (f->corrupt)
		copy[f->len / 2] ^= 4;
	return copy;
}

static enum status disk_load(struct chunk_disk *d, const struct chunk_name *name, struct buf *b)
{
	const struct chunk_file *f = find_file(from_chunk_disk(d), name);
	uint8_t *copy;

	if (f == NULL)
		return ST_NOT_FOUND;
	copy = read_contents(f);
	buf_bytes(b, copy, f->len);
	free(copy);
	return buf_status(b);
}

static bool disk_write_checkpoint(struct chunk_disk *d, const struct commit_checkpoint *checkpoint)
{
	struct sim_chunks *c = from_chunk_disk(d);

	if (c->before_effect != NULL && !c->before_effect(c->arg))
		return true;
	c->prev_checkpoint = c->checkpoint;
	c->checkpoint = *checkpoint;
	return true;
}

static enum status disk_read_checkpoint(struct chunk_disk *d, struct commit_checkpoint *ret)
{
	*ret = from_chunk_disk(d)->checkpoint;
	return ret->index > 0 ? ST_OK : ST_NOT_FOUND;
}

static void disk_prune(struct chunk_disk *d,
                       bool (*keep_cb)(void *arg, const struct chunk_name *name), void *arg)
{
	struct sim_chunks *c = from_chunk_disk(d);

	if (c->before_effect != NULL && !c->before_effect(c->arg))
		return;
	QUEUE_EACH (struct chunk_file, f, &c->files, link) {
		if (!keep_cb(arg, &f->name))
			remove_file(f);
	}
}

static void finish_read(struct sim_chunks *c, const struct chunk_operation *op)
{
	const struct chunk_file *f = find_file(c, &op->name);
	uint8_t *copy;
	size_t len;

	if (consume_failure(c, CHUNK_FAIL_READ)) {
		c->ops.on_read(c->ops.arg, op->tag, ST_IO, NULL, 0);
		return;
	}
	if (f == NULL || op->offset > f->len ||
	    (op->len != SIZE_MAX && op->len > f->len - op->offset)) {
		c->ops.on_read(c->ops.arg, op->tag, ST_NOT_FOUND, NULL, 0);
		return;
	}
	c->n_read += op->len == SIZE_MAX;
	len = op->len == SIZE_MAX ? f->len - (size_t)op->offset : op->len;
	copy = read_contents(f);
	memmove(copy, copy + op->offset, len);
	c->ops.on_read(c->ops.arg, op->tag, ST_OK, copy, len);
}

static void sync_all(struct sim_chunks *c)
{
	QUEUE_EACH (struct chunk_file, file, &c->files, link)
		file->durable = true;
}

static void finish_store(struct sim_chunks *c, const struct chunk_operation *op)
{
	enum status st = c->full || c->no_space ? ST_NO_SPACE : ST_OK;

	if (consume_failure(c, CHUNK_FAIL_STORE))
		st = ST_IO;
	if (st == ST_OK && !op->lost) {
		(void)add_file(c, &op->name, op->bytes, op->len);
		c->n_stored++;
	}
	c->ops.on_stored(c->ops.arg, op->tag, st, op->bytes, op->len);
}

static void finish_sync(struct sim_chunks *c, const struct chunk_operation *op)
{
	enum status st = consume_failure(c, CHUNK_FAIL_SYNC) ? ST_IO : ST_OK;

	if (st == ST_OK && !op->lost)
		sync_all(c);
	c->ops.on_synced(c->ops.arg, op->tag, st);
}

static void finish_operation(struct sim_chunks *c, struct chunk_operation *op)
{
	queue_remove(&op->link);
	switch (op->type) {
	case OP_STORE:
		finish_store(c, op);
		break;
	case OP_SYNC:
		finish_sync(c, op);
		break;
	case OP_READ:
		finish_read(c, op);
		break;
	}
	free(op);
}

int64_t sim_chunks_due_us(const struct sim_chunks *c)
{
	struct queue *front = queue_front(&c->pending);

	return front == NULL ? INT64_MAX
	                     : CONTAINER_OF(front, struct chunk_operation, link)->due_us;
}

void sim_chunks_run(struct sim_chunks *c)
{
	while (sim_chunks_due_us(c) <= *c->now_us)
		finish_operation(
		    c, CONTAINER_OF(queue_front(&c->pending), struct chunk_operation, link));
}

void sim_chunks_crash(struct sim_chunks *c, bool power_loss)
{
	c->has_listener = false;
	if (!power_loss)
		return;
	/* The parity of the index serves as a coin flip without consuming a random number. */
	if (c->checkpoint.index & 1)
		c->checkpoint = c->prev_checkpoint;
	QUEUE_EACH (struct chunk_file, f, &c->files, link) {
		if (!f->durable && (prng_next(c->random) & 1))
			remove_file(f);
	}
}

void sim_chunks_open(struct sim_chunks *c, const int64_t *now_us, struct prng *random)
{
	assert(queue_empty(&c->pending));
	c->now_us = now_us;
	c->random = random;
	c->last_due_us = 0;
}

void sim_chunks_init(struct sim_chunks *c)
{
	memset(c, 0, sizeof *c);
	queue_init(&c->files);
	queue_init(&c->pending);
	c->latency_min_us = 500;
	c->latency_max_us = 500;
	c->disk.set_listener = disk_listen;
	c->disk.has = disk_has;
	c->disk.store = c->disk.stage = disk_store;
	c->disk.sync = c->disk.publish = disk_sync;
	c->disk.read = disk_read;
	c->disk.load = disk_load;
	c->disk.save_checkpoint = disk_write_checkpoint;
	c->disk.load_checkpoint = disk_read_checkpoint;
	c->disk.prune = disk_prune;
}

void sim_chunks_wipe(struct sim_chunks *c)
{
	struct queue *front;

	while ((front = queue_front(&c->files)) != NULL)
		remove_file(CONTAINER_OF(front, struct chunk_file, link));
	c->checkpoint = (struct commit_checkpoint){0};
	c->prev_checkpoint = c->checkpoint;
	c->lost = false;
}

void sim_chunks_lose(struct sim_chunks *c, const struct sim_chunks *old)
{
	if (old == NULL)
		sim_chunks_wipe(c);
	else
		sim_chunks_copy(old, c);
	c->lost = true;
}

void sim_chunks_heal(struct sim_chunks *c)
{
	c->no_space = false;
	c->out_of_memory = false;
	c->power_off_at_sync = false;
	c->failures = 0;
	c->slow_us = 0;
}

const struct chunk_file *sim_chunks_find(const struct sim_chunks *c, const struct chunk_name *name)
{
	return find_file(c, name);
}

void sim_chunks_copy(const struct sim_chunks *from, struct sim_chunks *to)
{
	struct queue *pos;

	sim_chunks_wipe(to);
	for (pos = from->files.next; pos != &from->files; pos = pos->next) {
		const struct chunk_file *f = CONTAINER_OF(pos, struct chunk_file, link);
		struct chunk_file *copy = add_file(to, &f->name, f->bytes, f->len);

		copy->durable = true;
		copy->corrupt = f->corrupt;
	}
	to->checkpoint = from->checkpoint;
	to->prev_checkpoint = from->prev_checkpoint;
}

const char *sim_chunks_corrupt(struct sim_chunks *c, uint64_t selector)
{
	struct queue *pos = c->files.next;

	if (queue_empty(&c->files))
		return NULL;
	for (selector %= 16; selector > 0; selector--)
		pos = pos->next == &c->files ? c->files.next : pos->next;
	CONTAINER_OF(pos, struct chunk_file, link)->corrupt = true;
	return "snapshot chunk";
}

bool sim_chunks_damaged(const struct sim_chunks *c)
{
	if (c->lost)
		return true;
	QUEUE_EACH (struct chunk_file, file, &c->files, link) {
		if (file->corrupt)
			return true;
	}
	return false;
}
