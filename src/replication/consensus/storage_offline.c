#include "replication/consensus/storage_offline.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <raft.h>
#include <raft/uv.h>

#include "lib/base/cursor.h"
#include "replication/cluster/plan_name.h"
#include "replication/consensus/chunk_disk.h"
#include "replication/consensus/copy.h"
#include "replication/consensus/disk_format.h"
#include "replication/consensus/internal.h"
#include "replication/consensus/storage.h"
#include "replication/store/snapshot.h"
#include "replication/store/store.h"

enum {
	DIR_PATH_MAX = 1200,
	CONFIGURATION_FORMAT = 1, /* format version of libraft's configuration entries */
	BATCH_HEADER_SIZE = 4,    /* header size of a command batch; see fsm.c */
	PENDING_WRITES_MAX = 8,   /* maximum number of concurrent chunk writes */
	READER_RAFT_ID = 1,       /* placeholder Raft ID; the reader never votes */
};

/* A Raft log directory opened on a private event loop, without a running node. */
struct offline_storage {
	uv_loop_t loop;
	struct storage *storage;
	struct raft_io *io;
	char *errmsg; /* caller's buffer of OFFLINE_ERRMSG_MAX bytes */
	bool io_initialized;
	bool closed;
	unsigned pending_writes; /* chunk writes in flight */
	bool synced;             /* the sync of the chunk directory has completed */
	enum status st;          /* first chunk write or sync error */
	int put_result;          /* result of the manifest write; RAFT_BUSY while in progress */
};

PRINTF(3, 4)
static enum status set_error(const struct offline_storage *o, enum status st, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(o->errmsg, OFFLINE_ERRMSG_MAX, fmt, args);
	va_end(args);
	return st;
}

static enum status status_from_raft(int rv)
{
	switch (rv) {
	case 0:
		return ST_OK;
	case RAFT_NOMEM:
		return ST_NOMEM;
	case RAFT_CORRUPT:
	case RAFT_MALFORMED:
		return ST_CORRUPT;
	default:
		return ST_IO;
	}
}

static enum status offline_open(struct offline_storage *o, const char *dir, uint64_t id,
                                const char *name)
{
	char address[ADDRESS_MAX];
	const char *errmsg = "";
	enum status st;
	int rv;

	if (uv_loop_init(&o->loop) != 0)
		return set_error(o, ST_NOMEM, "out of memory");
	st = storage_open(&o->loop, dir, &o->storage, &errmsg);
	if (st != ST_OK) {
		(void)uv_loop_close(&o->loop);
		return set_error(o, st, "%s: %s", dir, errmsg);
	}
	o->io = storage_io(o->storage);
	member_address_format(name, id, address);
	rv = o->io->init(o->io, id, address);
	o->io_initialized = rv == 0;
	if (rv != 0)
		return set_error(o, status_from_raft(rv), "%s", o->io->errmsg);
	return ST_OK;
}

static void on_io_closed(struct raft_io *io)
{
	struct offline_storage *o = io->data;

	o->closed = true;
}

static void offline_close(struct offline_storage *o)
{
	struct chunk_disk *chunks;

	if (o->storage == NULL)
		return;
	chunks = storage_chunks(o->storage);
	chunks->set_listener(chunks, NULL);
	if (o->io_initialized) {
		o->io->data = o;
		o->io->close(o->io, on_io_closed);
		while (!o->closed)
			(void)uv_run(&o->loop, UV_RUN_ONCE);
	}
	storage_close(o->storage);
	(void)uv_run(&o->loop, UV_RUN_DEFAULT);
	(void)uv_loop_close(&o->loop);
}

/* --- Reading ------------------------------------------------------------------------- */

static enum status load_chunks(const struct offline_storage *o, const struct manifest *m,
                               struct snapshot_loader *loader)
{
	struct chunk_disk *chunks = storage_chunks(o->storage);
	struct parse_error fault = {ST_OK, 0, "file is missing"};
	char text[CHUNK_NAME_MAX];
	enum status st = ST_OK;
	struct buf b;
	unsigned i;

	for (i = 0; i < SNAPSHOT_CHUNKS && st == ST_OK; i++) {
		const struct chunk_name name = {i, m->chunks[i].modified_index,
		                                m->chunks[i].checksum};

		if (m->chunks[i].len == 0)
			continue;
		buf_init(&b, CHUNK_BYTES_MAX);
		st = chunks->load(chunks, &name, &b);
		if (st == ST_OK)
			st = snapshot_load_chunk(loader, i, b.base, b.len, &fault);
		buf_close(&b);
		if (st == ST_OK || st == ST_NOMEM || st == ST_NO_FILES)
			continue;
		chunk_name_format(&name, text);
		st = set_error(o, ST_CORRUPT, "state/%s: %s (offset %zu)", text, fault.reason,
		               fault.offset);
	}
	return st;
}

static enum status load_snapshot(const struct offline_storage *o, const struct raft_buffer *buf,
                                 struct store *s)
{
	struct manifest *m = malloc(sizeof *m);
	struct snapshot_loader *loader = NULL;
	struct parse_error fault;
	enum status st;

	if (m == NULL)
		return set_error(o, ST_NOMEM, "out of memory");
	st = manifest_decode(buf->base, buf->len, m, &fault);
	if (st != ST_OK) {
		st = set_error(o, ST_CORRUPT, "invalid snapshot manifest: %s (offset %zu)",
		               fault.reason, fault.offset);
		goto out;
	}
	st = snapshot_load_begin(m, store_max_version(s), &loader);
	if (st == ST_UNSUPPORTED)
		st = set_error(
		    o, st,
		    "the state has version %u, this release supports up to %u: use a newer release",
		    m->state_version, store_max_version(s));
	if (st != ST_OK)
		goto out;
	st = load_chunks(o, m, loader);
	if (st != ST_OK) {
		snapshot_load_abort(loader);
		goto out;
	}
	st = snapshot_load_finish(loader, s, &fault);
	if (st != ST_OK)
		st = set_error(o, ST_CORRUPT, "invalid snapshot state: %s", fault.reason);
out:
	if (st == ST_NOMEM || st == ST_NO_FILES)
		st = set_error(o, st, "cannot load the snapshot: %s", status_text(st));
	free(m);
	return st;
}

static void add_member(struct offline_log_info *log, uint64_t id, const char *address, int role)
{
	struct offline_member *m = &log->members[log->n_members];
	struct raft_plan plan;

	member_address_name(address, m->name);
	if (plan_name_parse(m->name, &plan))
		return;
	m->id = id;
	m->voter = role == RAFT_VOTER;
	log->n_members++;
}

static void set_members(struct offline_log_info *log, const struct raft_configuration *conf)
{
	unsigned i;

	log->n_members = 0;
	for (i = 0; i < conf->n && i < MEMBERS_MAX; i++)
		add_member(log, conf->servers[i].id, conf->servers[i].address,
		           conf->servers[i].role);
}

static bool read_u64_le(struct cursor *c, uint64_t *ret)
{
	const uint8_t *at;

	if (cursor_bytes(c, 8, &at) != ST_OK)
		return false;
	*ret = disk_get_u64(at);
	return true;
}

/* Decode a libraft configuration entry into log->members. The entry was validated when it was
 * appended. Returns false if it is malformed. */
static bool decode_configuration(struct offline_log_info *log, const struct raft_buffer *buf)
{
	struct cursor c = cursor_of(buf->base, buf->len);
	uint8_t format;
	uint64_t n;

	if (cursor_u8(&c, &format) != ST_OK || format != CONFIGURATION_FORMAT ||
	    !read_u64_le(&c, &n) || n > MEMBERS_MAX)
		return false;
	log->n_members = 0;
	while (n-- > 0) {
		const char *address;
		const uint8_t *skip;
		uint8_t role;
		uint64_t id;

		if (!read_u64_le(&c, &id))
			return false;
		address = (const char *)c.at;
		if (memchr(address, '\0', c.left) == NULL ||
		    cursor_bytes(&c, strlen(address) + 1, &skip) != ST_OK ||
		    cursor_u8(&c, &role) != ST_OK)
			return false;
		add_member(log, id, address, role);
	}
	return true;
}

static enum status apply_batch(const struct offline_storage *o, uint64_t index,
                               const struct raft_buffer *buf, struct store *s,
                               struct offline_log_info *log)
{
	struct cursor c = cursor_of(buf->base, buf->len);
	const uint8_t *frame;
	enum status st = ST_OK;
	struct buf result;
	uint16_t n;

	/* Skip entries that are not command batches, as a running node does. */
	if (cursor_bytes(&c, BATCH_HEADER_SIZE, &frame) != ST_OK || frame[0] != 1)
		return ST_OK;
	n = (uint16_t)(frame[2] << 8 | frame[3]);
	while (n-- > 0 && st == ST_OK) {
		const uint8_t *bytes;
		uint32_t len;

		if (cursor_u32(&c, &len) != ST_OK || cursor_bytes(&c, len, &bytes) != ST_OK)
			return ST_OK;
		buf_init(&result, STORE_RESULT_MAX);
		st = store_apply(s, index, bytes, len, &result);
		buf_close(&result);
		log->n_commands++;
	}
	if (st == ST_OK && store_unsupported_version(s) != 0)
		return set_error(o, ST_UNSUPPORTED,
		                 "the state has version %u, this release supports up to %u: use "
		                 "the release that wrote it, or a newer one",
		                 store_unsupported_version(s), store_max_version(s));
	return st == ST_OK ? ST_OK : set_error(o, st, "out of memory while applying the log");
}

static enum status apply_entries(const struct offline_storage *o, uint64_t start,
                                 const struct raft_entry *entries, size_t n, struct store *s,
                                 struct offline_log_info *log)
{
	enum status st = ST_OK;
	size_t i;

	for (i = 0; i < n && st == ST_OK; i++) {
		const uint64_t index = start + i;

		if (index <= log->snapshot_index)
			continue;
		if (entries[i].type == RAFT_COMMAND)
			st = apply_batch(o, index, &entries[i].buf, s, log);
		else if (entries[i].type == RAFT_CHANGE &&
		         !decode_configuration(log, &entries[i].buf))
			st = set_error(o, ST_CORRUPT, "log entry %llu: invalid Raft configuration",
			               (unsigned long long)index);
		log->last_index = index;
		log->last_term = entries[i].term;
	}
	return st;
}

/* Free entries loaded by libraft. Entries of the same on-disk batch share one allocation. */
static void free_entries(struct raft_entry *entries, size_t n)
{
	const void *batch = NULL;
	size_t i;

	for (i = 0; i < n; i++) {
		if (entries[i].batch != batch)
			raft_free(entries[i].batch);
		batch = entries[i].batch;
	}
	raft_free(entries);
}

static void free_snapshot(struct raft_snapshot *snapshot)
{
	if (snapshot == NULL)
		return;
	raft_configuration_close(&snapshot->configuration);
	raft_free(snapshot->bufs[0].base);
	raft_free(snapshot->bufs);
	raft_free(snapshot);
}

static enum status load_log(struct offline_storage *o, struct store *s,
                            struct offline_log_info *log)
{
	struct raft_snapshot *snapshot = NULL;
	struct raft_entry *entries = NULL;
	enum status st = ST_OK;
	raft_index start;
	raft_term term;
	raft_id vote;
	size_t n = 0;
	int rv;

	rv = o->io->load(o->io, &term, &vote, &snapshot, &start, &entries, &n);
	if (rv != 0)
		return set_error(o, rv == RAFT_NOMEM ? ST_NOMEM : ST_CORRUPT, "%s", o->io->errmsg);
	log->term = term;
	if (snapshot != NULL) {
		log->snapshot_index = snapshot->index;
		log->last_index = snapshot->index;
		log->last_term = snapshot->term;
		set_members(log, &snapshot->configuration);
		st = load_snapshot(o, &snapshot->bufs[0], s);
	}
	if (st == ST_OK)
		st = apply_entries(o, start, entries, n, s, log);
	free_snapshot(snapshot);
	if (entries != NULL)
		free_entries(entries, n);
	if (st == ST_OK && log->n_members == 0)
		return set_error(o, ST_NOT_FOUND, "the Raft log is missing or empty");
	return st;
}

enum status offline_log_read(const char *dir, struct store *s, struct offline_log_info *ret,
                             char errmsg[OFFLINE_ERRMSG_MAX])
{
	struct offline_storage o = {.errmsg = errmsg};
	struct offline_log_info log = {0};
	char copy[DIR_PATH_MAX];
	struct stat info;
	enum status st;

	if (stat(dir, &info) != 0)
		return set_error(&o, ST_NOT_FOUND, "%s: %s", dir, strerror(errno));
	(void)snprintf(copy, sizeof copy, "%s.look", dir);
	st = log_copy_remove(copy);
	if (st == ST_OK)
		st = log_copy_create(dir, copy, errmsg, OFFLINE_ERRMSG_MAX);
	else
		(void)snprintf(errmsg, OFFLINE_ERRMSG_MAX,
		               "cannot remove stale temporary directory %s", copy);
	if (st == ST_OK)
		st = offline_open(&o, copy, READER_RAFT_ID, "reader@localhost");
	if (st == ST_OK)
		st = load_log(&o, s, &log);
	offline_close(&o);
	/* Failure to remove the copy is not an error: the next read removes it. */
	if (log_copy_remove(copy) != ST_OK && st == ST_OK)
		errmsg[0] = '\0';
	if (st == ST_OK)
		*ret = log;
	return st;
}

/* --- Writing ------------------------------------------------------------------------- */

static void on_chunk_stored(void *arg, uint64_t tag, enum status st, uint8_t *bytes, size_t len)
{
	struct offline_storage *o = arg;

	(void)tag;
	(void)len;
	free(bytes);
	o->pending_writes--;
	if (o->st == ST_OK)
		o->st = st;
}

static void on_chunks_synced(void *arg, uint64_t tag, enum status st)
{
	struct offline_storage *o = arg;

	(void)tag;
	o->synced = true;
	if (o->st == ST_OK)
		o->st = st;
}

static void on_chunk_read(void *arg, uint64_t tag, enum status st, uint8_t *bytes, size_t len)
{
	(void)arg;
	(void)tag;
	(void)st;
	(void)bytes;
	(void)len;
	assert(false); /* creating a log never reads chunks */
}

static enum status store_chunks(struct offline_storage *o, struct store_snapshot *snap)
{
	const struct chunk_disk_ops ops = {o, on_chunk_stored, on_chunks_synced, on_chunk_read};
	struct chunk_disk *chunks = storage_chunks(o->storage);
	enum status st = ST_OK;
	unsigned chunk;
	struct buf b;

	chunks->set_listener(chunks, &ops);
	while (st == ST_OK && o->st == ST_OK) {
		struct chunk_name name;

		buf_init(&b, CHUNK_BYTES_MAX);
		st = snapshot_next_chunk(snap, &b, &chunk);
		if (st == ST_OK) {
			const struct chunk_info *info = &snapshot_manifest(snap)->chunks[chunk];

			name = (struct chunk_name){chunk, info->modified_index, info->checksum};
			st = chunks->store(chunks, &name, b.base, b.len, chunk);
			o->pending_writes += st == ST_OK;
		}
		if (st != ST_OK)
			buf_close(&b);
		while (o->pending_writes >= PENDING_WRITES_MAX)
			(void)uv_run(&o->loop, UV_RUN_ONCE);
	}
	while (o->pending_writes > 0)
		(void)uv_run(&o->loop, UV_RUN_ONCE);
	if (st == ST_NOT_FOUND && o->st == ST_OK)
		st = chunks->sync(chunks, 0);
	while (st == ST_OK && o->st == ST_OK && !o->synced)
		(void)uv_run(&o->loop, UV_RUN_ONCE);
	st = o->st != ST_OK ? o->st : st;
	return st == ST_OK ? ST_OK
	                   : set_error(o, st, "cannot write snapshot chunks: %s", status_text(st));
}

static void on_manifest_written(struct raft_io_snapshot_put *request, int status)
{
	struct offline_storage *o = request->data;

	o->put_result = status;
}

static enum status write_manifest(struct offline_storage *o, const struct manifest *m,
                                  const struct offline_log_params *params)
{
	struct raft_snapshot snapshot = {
	    .index = params->index, .term = params->term, .configuration_index = params->index};
	struct raft_io_snapshot_put request = {.data = o};
	char address[ADDRESS_MAX];
	struct raft_buffer buf;
	enum status st;
	struct buf b;
	int rv;

	buf_init(&b, MANIFEST_MAX);
	raft_configuration_init(&snapshot.configuration);
	member_address_format(params->name, params->raft_id, address);
	rv = raft_configuration_add(&snapshot.configuration, params->raft_id, address, RAFT_VOTER);
	manifest_encode(m, &b);
	st = rv == 0 ? buf_status(&b) : ST_NOMEM;
	if (st != ST_OK)
		goto out;
	buf.base = b.base;
	buf.len = b.len;
	snapshot.bufs = &buf;
	snapshot.n_bufs = 1;
	o->put_result = RAFT_BUSY;
	rv = o->io->snapshot_put(o->io, 0, &request, &snapshot, on_manifest_written);
	while (rv == 0 && o->put_result == RAFT_BUSY)
		(void)uv_run(&o->loop, UV_RUN_ONCE);
	if (rv != 0 || o->put_result != 0)
		st = set_error(o, ST_IO, "cannot write snapshot manifest: %s", o->io->errmsg);
out:
	raft_configuration_close(&snapshot.configuration);
	buf_close(&b);
	return st;
}

static enum status init_log(struct offline_storage *o, const struct offline_log_params *params)
{
	struct raft_snapshot *snapshot = NULL;
	struct raft_entry *entries = NULL;
	raft_index first;
	raft_term term;
	raft_id vote;
	size_t n = 0;
	int rv;

	rv = o->io->load(o->io, &term, &vote, &snapshot, &first, &entries, &n);
	assert(rv != 0 || (snapshot == NULL && n == 0)); /* the directory is new */
	if (rv == 0)
		rv = o->io->set_term(o->io, params->term);
	return rv == 0 ? ST_OK : set_error(o, status_from_raft(rv), "%s", o->io->errmsg);
}

enum status offline_log_create(const char *dir, struct store *s,
                               const struct offline_log_params *params,
                               char errmsg[OFFLINE_ERRMSG_MAX])
{
	struct offline_storage o = {.errmsg = errmsg};
	struct store_snapshot *snap = NULL;
	enum status st;

	assert(params->raft_id != 0 && params->term > 0 && params->index > store_index(s));
	if (mkdir(dir, 0750) != 0)
		return set_error(&o, errno == EEXIST ? ST_EXISTS : ST_IO, "%s: %s", dir,
		                 strerror(errno));
	st = offline_open(&o, dir, params->raft_id, params->name);
	if (st == ST_OK)
		st = init_log(&o, params);
	if (st == ST_OK && snapshot_begin(s, &snap) != ST_OK)
		st = set_error(&o, ST_NOMEM, "out of memory");
	if (st == ST_OK)
		st = store_chunks(&o, snap);
	if (st == ST_OK)
		st = write_manifest(&o, snapshot_manifest(snap), params);
	if (snap != NULL)
		snapshot_end(snap);
	offline_close(&o);
	return st;
}
