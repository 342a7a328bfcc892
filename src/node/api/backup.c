/* Online backup of the store to a file in the format of replication/store/archive.h.
 *
 * The backup starts with a linearizable read, so it includes every write acknowledged before the
 * request, and fails without a quorum. A copy-on-write snapshot is then encoded incrementally on
 * the event loop and written by a worker thread, so requests are not blocked. The file gets its
 * final name once it is durable, and never replaces an existing file.
 *
 * An export is a backup for a caller on another host. It has a fixed name in the
 * data directory, replaces the previous export and is deleted once it has been read to its end. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/os/atomic_file.h"
#include "lib/os/path_io.h"
#include "lib/os/service_paths.h"
#include "node/api/api.h"
#include "node/api/functions.h"
#include "node/api/host.h"
#include "replication/consensus/limits.h"
#include "replication/store/archive.h"
#include "replication/store/snapshot.h"

enum {
	BACKUP_PATH_MAX = 4096,
	BACKUP_STEP_BYTES = 128 * 1024, /* soft limit per loop iteration */
	BACKUP_TEXT_MAX = 600,
	EXPORT_READ_BYTES = 256 * 1024, /* small enough not to delay heartbeats */
};

/* A backup or a read of the export in progress, freed when its call completes. A node runs at most
 * one. */
struct backup {
	struct api_host *host;
	struct api_call *call;
	struct store_snapshot *snapshot; /* NULL until the snapshot is taken */
	struct archive_header header;
	char path[BACKUP_PATH_MAX];
	char temp_path[BACKUP_PATH_MAX + 16]; /* file name until complete */
	struct buf bytes;                     /* encoded data; owned by the worker during a write */
	size_t chunk_offset;                  /* offset of the current chunk in bytes */
	bool in_chunk;                        /* a chunk is partially encoded */
	uint64_t written;                     /* bytes written to the file */
	bool is_export;
	bool last_write;      /* the buffer ends with the manifest */
	bool unthrottled;     /* copy-on-write memory is high, so skip pauses */
	int fd;               /* -1 if not open */
	enum status st;       /* result of the worker's last write */
	int error;            /* errno of that write */
	const char *obstacle; /* why the file was not created, if that is no errno; static */
	char outcome[BACKUP_TEXT_MAX];
};

static void backup_free(struct backup *b)
{
	if (b->snapshot != NULL)
		snapshot_end(b->snapshot);
	if (b->fd >= 0) /* only if no worker could be started for it */
		(void)close(b->fd);
	buf_close(&b->bytes);
	b->host->backing_up = false;
	free(b);
}

/* Log the outcome, free the backup and complete its call. */
static void report_outcome(void *arg)
{
	struct backup *b = arg;
	struct api_call *call = b->call;
	struct arena *a = &call->arena;
	const bool succeeded = b->st == ST_OK;
	const struct term *message = term_binary(a, b->outcome, strlen(b->outcome));

	log_line(b->host->log, succeeded ? LOG_INFO : LOG_WARNING, "Backup: %s", b->outcome);
	backup_free(b);
	if (succeeded)
		api_reply(call, term_tuple2(a, term_atom(a, "ok"), message));
	else
		api_error(call, term_tuple2(a, term_atom(a, "failed"), message));
}

/* Close the file, and remove it if it is incomplete. Runs on a worker thread. */
static void close_work(void *arg)
{
	struct backup *b = arg;
	struct path_io_mark mark;

	path_io_enter(&mark, b->path);
	(void)close(b->fd);
	b->fd = -1;
	if (b->st != ST_OK)
		(void)unlink(b->temp_path);
	path_io_leave(&mark);
}

PRINTF(3, 4)
static void backup_finish(struct backup *b, enum status st, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(b->outcome, sizeof b->outcome, fmt, args);
	va_end(args);
	b->st = st;
	if (b->fd < 0 || loop_queue_work(b->host->loop, close_work, report_outcome, b) != ST_OK)
		report_outcome(b);
}

/* Sync the file, rename it to its final name and sync the directory. */
static enum status commit_file(struct backup *b)
{
	char dir[BACKUP_PATH_MAX];

	memcpy(dir, b->path, sizeof dir);
	if (fsync(b->fd) != 0 || renameat2(AT_FDCWD, b->temp_path, AT_FDCWD, b->path,
	                                   b->is_export ? 0 : RENAME_NOREPLACE) != 0)
		return ST_IO;
	return fsync_directory(dirname(dir));
}

/* Start writeback of the data just written, limited to the snapshot write rate. Flushing everything
 * at the end would stall the Raft log. This is only a hint; durability comes from fsync(). */
static void throttle_writeback(struct backup *b)
{
	const int64_t delay_us = (int64_t)b->bytes.len * 1000 / SNAPSHOTTER_BYTES_PER_MS;
	const struct timespec delay = {delay_us / 1000000, delay_us % 1000000 * 1000};

	(void)sync_file_range(b->fd, (off_t)b->written, (off_t)b->bytes.len, SYNC_FILE_RANGE_WRITE);
	if (!b->unthrottled && !b->last_write)
		(void)clock_nanosleep(CLOCK_MONOTONIC, 0, &delay, NULL);
	(void)sync_file_range(b->fd, (off_t)b->written, (off_t)b->bytes.len,
	                      SYNC_FILE_RANGE_WAIT_BEFORE);
}

/* Check a path that the operator has chosen. A backup in the service's private /tmp would succeed,
 * but nobody could find it, and systemd would delete it. */
static enum status check_destination(struct backup *b)
{
	char copy[BACKUP_PATH_MAX];
	char dir[PATH_MAX];

	memcpy(copy, b->path, sizeof copy);
	b->obstacle = service_paths_find_storage_obstacle(
	    realpath(dirname(copy), dir) == NULL ? b->path : dir);
	if (b->obstacle != NULL)
		return ST_REFUSED;
	return access(b->path, F_OK) == 0 ? ST_EXISTS : ST_OK;
}

static void write_encoded_data(struct backup *b)
{
	if (b->fd < 0 && !b->is_export) {
		b->st = check_destination(b);
		if (b->st != ST_OK)
			return;
	}
	/* Create the file here, because even open() can block on a busy disk. */
	if (b->fd < 0)
		b->fd = open(b->temp_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	b->st = b->fd < 0 ? ST_IO : file_write_all(b->fd, b->bytes.base, b->bytes.len);
	if (b->st == ST_OK)
		throttle_writeback(b);
	if (b->st == ST_OK && b->last_write)
		b->st = commit_file(b);
	b->error = errno;
}

/* Runs on a worker thread. */
static void write_work(void *arg)
{
	struct backup *b = arg;
	struct path_io_mark mark;

	path_io_enter(&mark, b->path);
	write_encoded_data(b);
	path_io_leave(&mark);
}

static void backup_step(struct backup *b);

static void write_done(void *arg)
{
	struct backup *b = arg;

	b->written += b->bytes.len;
	buf_reset(&b->bytes);
	if (b->st == ST_EXISTS) {
		backup_finish(b, ST_EXISTS, "%.300s already exists and will not be overwritten",
		              b->path);
		return;
	}
	if (b->st != ST_OK && b->fd < 0) {
		backup_finish(b, ST_IO,
		              "%.300s cannot be created: %s. The node writes the file, so choose a "
		              "directory of its user, such as %.100s",
		              b->path, b->obstacle != NULL ? b->obstacle : strerror(b->error),
		              b->host->config->data_dir);
		return;
	}
	if (b->st != ST_OK) {
		backup_finish(b, ST_IO, "%.300s cannot be written: %s%s", b->path,
		              strerror(b->error),
		              b->error == ENOSPC ? "; the partial file was removed" : "");
		return;
	}
	if (!b->last_write) {
		backup_step(b);
		return;
	}
	backup_finish(b, ST_OK,
	              "%.300s: %" PRIu64 " sessions and call journals at index %" PRIu64
	              ", digest %016" PRIx64 ", %" PRIu64 " bytes",
	              b->path, b->header.sessions, b->header.index, b->header.digest, b->written);
}

/* Encode the next chunk with its header, or the manifest after the last chunk. Returns ST_BUSY if a
 * large chunk was only partially encoded. */
static enum status encode_next(struct backup *b)
{
	enum status st;
	unsigned chunk;

	if (!b->in_chunk)
		b->chunk_offset = archive_begin_chunk(&b->bytes);
	st = snapshot_step(b->snapshot, &b->bytes, &chunk);
	b->in_chunk = st == ST_BUSY;
	if (st == ST_OK) {
		archive_end_chunk(&b->bytes, b->chunk_offset, snapshot_manifest(b->snapshot),
		                  chunk);
	} else if (st == ST_NOT_FOUND) {
		b->bytes.len = b->chunk_offset;
		archive_put_manifest(&b->bytes, snapshot_manifest(b->snapshot));
		b->last_write = true;
		st = ST_OK;
	}
	return st == ST_OK ? buf_status(&b->bytes) : st;
}

static void noop_work(void *arg)
{
	(void)arg;
}

/* Resume encoding after yielding to the event loop. */
static void resume_encoding(void *arg)
{
	backup_step(arg);
}

static void backup_step(struct backup *b)
{
	enum status st = b->host->closed ? ST_CLOSED : ST_OK;

	while (st == ST_OK && !b->last_write && (b->in_chunk || b->bytes.len < BACKUP_STEP_BYTES))
		st = encode_next(b);
	b->unthrottled = snapshot_cow_bytes(b->snapshot) >
	                 store_bytes(core_store(b->host->core)) / SNAPSHOTTER_COW_DIVISOR;
	if (st == ST_OK)
		st = loop_queue_work(b->host->loop, write_work, write_done, b);
	else if (st == ST_BUSY)
		st = loop_queue_work(b->host->loop, noop_work, resume_encoding, b);
	if (st == ST_CLOSED)
		backup_finish(b, st, "%s",
		              b->host->closed ? "the node is shutting down"
		                              : "the state was replaced by a newer snapshot during "
		                                "the backup; try again");
	else if (st != ST_OK)
		backup_finish(b, st, "cannot encode the state: %s", status_text(st));
}

static_assert(sizeof((struct archive_header *)0)->node == NODE_NAME_MAX,
              "the archive header must fit a node name");

static enum status begin_snapshot(struct backup *b)
{
	struct store *s = core_store(b->host->core);
	const struct identity *id = core_identity(b->host->core);
	enum status st = snapshot_begin(s, &b->snapshot);

	if (st != ST_OK)
		return st;
	b->header.cluster_id = id->cluster_id;
	b->header.index = store_index(s);
	b->header.digest = store_digest(s);
	b->header.sessions = store_session_count(s);
	b->header.state_version = store_version(s);
	b->header.promise_max_ms = id->promise_max_ms;
	b->header.created_ms = b->host->ops->wall_ms(b->host->arg);
	memcpy(b->header.node, b->host->config->node_name, sizeof b->header.node);
	archive_put_header(&b->bytes, &b->header);
	return buf_status(&b->bytes);
}

static void backup_start(struct backup *b)
{
	const enum status st = begin_snapshot(b);

	if (st == ST_OK)
		backup_step(b);
	else
		backup_finish(b, st, "cannot take a snapshot of the state: %s", status_text(st));
}

static void on_read(void *arg, enum status st, const uint8_t *result, size_t len)
{
	struct backup *b = arg;

	(void)result;
	(void)len;
	if (b->host->closed || core_identity(b->host->core)->state == IDENTITY_EMPTY)
		backup_finish(b, ST_CLOSED,
		              "this node is not a cluster member or is shutting down");
	else if (st != ST_OK)
		backup_finish(
		    b, st,
		    "no backup was written: no majority confirmed this node's state. Repeat "
		    "the command on another node. If none serves, `erlmcp-admin backup "
		    "salvage FILE` saves all that this node has stored");
	else
		backup_start(b);
}

/* Allocate the node's only backup, for the file at path or for the export if path is NULL. On
 * failure, completes the call and returns NULL. */
static struct backup *backup_new(struct api_host *host, struct api_call *call, const char *path)
{
	struct backup *b;

	if (host->backing_up) {
		api_error(call, term_tuple2(
		                    &call->arena, term_atom(&call->arena, "busy"),
		                    term_string(&call->arena, "a backup is already in progress")));
		return NULL;
	}
	b = xcalloc(1, sizeof *b);
	b->host = host;
	b->call = call;
	b->fd = -1;
	b->is_export = path == NULL;
	if (b->is_export)
		(void)snprintf(b->path, sizeof b->path, "%s/export.backup", host->config->data_dir);
	else
		(void)snprintf(b->path, sizeof b->path, "%s", path);
	(void)snprintf(b->temp_path, sizeof b->temp_path, "%s.part", b->path);
	buf_init(&b->bytes, SIZE_MAX);
	host->backing_up = true;
	return b;
}

static void confirm_and_start(struct backup *b)
{
	if (b != NULL && core_read(b->host->core, on_read, b) != ST_OK)
		on_read(b, ST_BUSY, NULL, 0);
}

static void api_backup(struct api_host *host, struct api_call *call)
{
	char path[BACKUP_PATH_MAX];
	size_t len;

	if (term_text(call->args[0], path, sizeof path, &len) != ST_OK || strlen(path) != len ||
	    path[0] != '/')
		api_badarg(call);
	else
		confirm_and_start(backup_new(host, call, path));
}

static void api_export(struct api_host *host, struct api_call *call)
{
	confirm_and_start(backup_new(host, call, NULL));
}

/* Read the next part of the export into b->bytes. Runs on a worker thread. */
static void read_work(void *arg)
{
	struct backup *b = arg;
	const off_t offset = (off_t)term_int_value(b->call->args[0]);
	uint8_t *bytes = buf_extend(&b->bytes, EXPORT_READ_BYTES);
	const int fd = bytes == NULL ? -1 : open(b->path, O_RDONLY | O_CLOEXEC);
	const ssize_t len = fd < 0 ? -1 : pread(fd, bytes, EXPORT_READ_BYTES, offset);

	b->error = errno;
	b->st = len < 0 ? ST_IO : ST_OK;
	b->bytes.len = len < 0 ? 0 : (size_t)len;
	if (len == 0)
		(void)unlink(b->path);
	if (fd >= 0)
		(void)close(fd);
}

static void read_done(void *arg)
{
	struct backup *b = arg;
	struct api_call *call = b->call;
	const struct term *bytes;

	if (b->st != ST_OK) {
		backup_finish(b, b->st, "%.300s cannot be read: %s", b->path, strerror(b->error));
		return;
	}
	bytes = term_binary(&call->arena, b->bytes.base, b->bytes.len);
	backup_free(b);
	api_reply(call, term_tuple2(&call->arena, term_atom(&call->arena, "ok"), bytes));
}

static void api_read_export(struct api_host *host, struct api_call *call)
{
	struct backup *b;

	if (term_type(call->args[0]) != TERM_INT || term_int_value(call->args[0]) < 0) {
		api_badarg(call);
		return;
	}
	b = backup_new(host, call, NULL);
	if (b != NULL && loop_queue_work(host->loop, read_work, read_done, b) != ST_OK)
		backup_finish(b, ST_NOMEM, "cannot start a thread to read the export");
}

/* clang-format off */
const struct api_entry api_backup_functions[] = {
    {"erlmcp_backup", "create", 1, "File", .handler = api_backup, .is_audited = true,
     .doc = "Writes a consistent backup to a new file on this node without blocking requests. Needs a quorum. Returns {ok, Text}.",
     .details = "Restore the backup with `erlmcp-admin restore`.",
     .example = "erlmcp_backup:create(\"/var/lib/erlmcp/monday.backup\")."},
    {"erlmcp_backup", "export", 0, "", .handler = api_export, .is_audited = true,
     .doc = "Writes a backup for read_export/1. Needs a quorum. Returns {ok, Text}.",
     .details = "Used by `erlmcp-admin backup fetch`.",
     .example = "erlmcp_backup:export()."},
    {"erlmcp_backup", "read_export", 1, "Offset", .handler = api_read_export,
     .doc = "Returns {ok, Bytes}. At the end, Bytes is empty and the export is deleted.",
     .details = "Offset is in bytes.",
     .example = "erlmcp_backup:read_export(0)."},
    {0},
};
/* clang-format on */
