#include "replication/consensus/storage.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <raft.h>
#include <raft/uv.h>

#include "lib/base/array.h"
#include "lib/base/text.h"
#include "replication/consensus/aio_reaper.h"
#include "replication/consensus/log_verify.h"
#include "replication/consensus/log_writer.h"
#include "replication/consensus/metadata_checksum.h"
#include "replication/consensus/segment.h"
#include "replication/consensus/storage_chunks.h"

enum {
	DISK_RETRY_MS = 250,   /* retry interval when the disk is full */
	NEVER_MS = 0x7FFFFFFF, /* retry delay that effectively disables retries */
	SERIES_GAP_US = 50000, /* synchronous writes this close together form one series */
	DIR_NAME_MAX = 900,    /* libraft allows 1024 bytes, including the file name */
};

/* Subdirectory of the log directory that holds snapshot chunks. */
#define STATE_DIR "state"

struct storage {
	struct log_writer log;              /* wraps libraft's libuv backend */
	struct chunk_files *chunks;         /* owned */
	struct raft_uv_transport transport; /* stub; performs no networking */
	struct raft_tracer tracer; /* detects write failures in the backend's trace output */
	struct metadata metadata;  /* last metadata stored by the backend */
	bool has_checksums;        /* the metadata checksum files exist */
	char dir[DIR_NAME_MAX + 1];
	void (*failed_cb)(void *arg, const char *errmsg);
	void *failed_arg;
	bool failure_reported;
	int64_t write_start_us;  /* start time of the write in flight */
	int64_t slowest_us;      /* see storage_take_slowest_us() */
	int64_t blocked_from_us; /* see storage_blocked_us() */
	int64_t blocked_until_us;
	uint64_t writes;                           /* completed log writes */
	void (*written_cb)(void *arg, int64_t us); /* optional */
	void *written_arg;
};

static int stub_transport_init(struct raft_uv_transport *t, raft_id id, const char *address)
{
	(void)t;
	(void)id;
	(void)address;
	return 0;
}

static int stub_transport_listen(struct raft_uv_transport *t, raft_uv_accept_cb cb)
{
	(void)t;
	(void)cb;
	return 0;
}

static int stub_transport_connect(struct raft_uv_transport *t, struct raft_uv_connect *request,
                                  raft_id id, const char *address, raft_uv_connect_cb cb)
{
	(void)t;
	(void)request;
	(void)id;
	(void)address;
	(void)cb;
	return RAFT_NOCONNECTION;
}

static void stub_transport_close(struct raft_uv_transport *t, raft_uv_transport_close_cb cb)
{
	cb(t);
}

/* Prefixes of the libraft 0.22 trace messages that reveal otherwise unreported I/O failures. The
 * backend retries failed writes (with a pointer to the wrong struct) and ignores failed cleanups.
 * Both leave the disk in an unknown state. */
static const char *const failure_prefixes[] = {
    "retry failed write", /* emitted on the event loop thread */
    "truncate segment ",  /* this and the following: on worker threads */
    "unlink segment ",
    "sync data directory: ",
};

/* Trace message emitted on the event loop thread, followed by the file name. */
static const char retry_segment[] = "retry creating segment ";

/* Report a fatal storage failure and disable libraft's retries, which would crash or never end. */
static void report_failure(struct storage *s, const char *errmsg)
{
	atomic_store(&s->log.failed, true);
	raft_uv_set_disk_retry(&s->log.io, NEVER_MS);
	if (s->failed_cb != NULL && (!s->failure_reported || s->log.closing))
		s->failed_cb(s->failed_arg, errmsg);
	s->failure_reported = true;
}

/* If the disk is full, libraft deletes the new segment and retries. If the segment still exists,
 * the directory sync failed instead, and every retry would collide with the file. */
static void check_segment_retry(struct storage *s, const char *name)
{
	if (segment_exists(s->dir, name))
		report_failure(s, "cannot sync the Raft log directory");
}

static void report_write_failure(struct storage *s)
{
	char errmsg[sizeof s->log.io.errmsg + 32];

	(void)snprintf(errmsg, sizeof errmsg, "cannot write the log: %s", s->log.io.errmsg);
	report_failure(s, errmsg);
}

static void trace_cb(struct raft_tracer *tracer, int type, const void *data)
{
	struct storage *s = CONTAINER_OF(tracer, struct storage, tracer);
	const struct raft_tracer_info *info = data;
	const char *text;
	size_t i;

	if (type != RAFT_TRACER_DIAGNOSTIC)
		return;
	text = info->diagnostic.message;
	if (text_starts_with(text, retry_segment))
		check_segment_retry(s, text + strlen(retry_segment));
	for (i = 0; i < ARRAY_LEN(failure_prefixes); i++) {
		if (!text_starts_with(text, failure_prefixes[i]))
			continue;
		atomic_store(&s->log.failed, true);
		if (i == 0)
			report_write_failure(s);
		return;
	}
}

static struct storage *storage_from_io(struct raft_io *io)
{
	return CONTAINER_OF(io, struct storage, log.io);
}

static int64_t now_us(void)
{
	struct timespec now = {0, 0};

	(void)clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void on_write(void *arg, bool durable)
{
	struct storage *s = arg;

	s->writes += durable;
	if (durable)
		s->slowest_us = MAX(s->slowest_us, now_us() - s->write_start_us);
	if (!durable)
		s->write_start_us = now_us();
	else if (s->written_cb != NULL)
		s->written_cb(s->written_arg, now_us() - s->write_start_us);
}

/* Write the checksum file for a metadata update whose result was rv. If either write fails, the
 * metadata cannot be verified: all further writes fail, and the next startup rolls the update
 * back. */
static int checksum_metadata(struct storage *s, const struct metadata *stored, int rv)
{
	char errmsg[METADATA_ERRMSG_MAX];

	if (rv == 0 &&
	    metadata_checksum_store(s->dir, stored, !s->has_checksums, errmsg) != ST_OK) {
		snprintf(s->log.io.errmsg, sizeof s->log.io.errmsg, "%s", errmsg);
		rv = RAFT_IOERR;
	}
	if (rv != 0) {
		atomic_store(&s->log.failed, true);
		return rv;
	}
	s->metadata = *stored;
	s->has_checksums = true;
	return 0;
}

static void record_blocking_write(struct storage *s, int64_t start_us)
{
	if (start_us - s->blocked_until_us > SERIES_GAP_US)
		s->blocked_from_us = start_us;
	s->blocked_until_us = now_us();
	s->slowest_us = MAX(s->slowest_us, s->blocked_until_us - start_us);
}

static int io_set_term(struct raft_io *io, raft_term term)
{
	struct storage *s = storage_from_io(io);
	const struct metadata next = {.version = s->metadata.version + 1, .term = term};
	const int64_t start_us = now_us();
	int rv;

	if (log_writer_has_failed(&s->log))
		return RAFT_IOERR;
	rv = checksum_metadata(s, &next, s->log.backend.set_term(io, term));
	record_blocking_write(s, start_us);
	return rv;
}

static int io_set_vote(struct raft_io *io, raft_id id)
{
	struct storage *s = storage_from_io(io);
	const struct metadata next = {
	    .version = s->metadata.version + 1, .term = s->metadata.term, .vote = id};
	const int64_t start_us = now_us();
	int rv;

	if (log_writer_has_failed(&s->log))
		return RAFT_IOERR;
	rv = checksum_metadata(s, &next, s->log.backend.set_vote(io, id));
	record_blocking_write(s, start_us);
	return rv;
}

/* libraft's bootstrap also stores term 1, as metadata version 1. */
static int io_bootstrap(struct raft_io *io, const struct raft_configuration *conf)
{
	const struct metadata first = {.version = 1, .term = 1};
	struct storage *s = storage_from_io(io);
	int rv = s->log.backend.bootstrap(io, conf);

	return rv != 0 ? rv : checksum_metadata(s, &first, 0);
}

/* Verify the directory before libraft opens it and cleans up any evidence of corruption. */
static int io_init(struct raft_io *io, raft_id id, const char *address)
{
	struct storage *s = storage_from_io(io);
	char errmsg[METADATA_ERRMSG_MAX] = "";
	enum status st;
	int rv;

	st = metadata_checksum_verify(s->dir, &s->metadata, &s->has_checksums, errmsg);
	if (st == ST_OK)
		st = log_verify_and_repair(s->dir, errmsg, sizeof errmsg);
	if (st != ST_OK) {
		snprintf(io->errmsg, sizeof io->errmsg, "%s", errmsg);
		if (st == ST_CORRUPT)
			return RAFT_CORRUPT;
		return st == ST_NOMEM ? RAFT_NOMEM : RAFT_IOERR;
	}
	rv = s->log.backend.init(io, id, address);
	if (rv == 0 && !s->has_checksums && s->metadata.version > 0)
		rv = checksum_metadata(s, &s->metadata, 0);
	return rv;
}

static void override_backend_methods(struct storage *s)
{
	log_writer_init(&s->log);
	s->log.write_cb = on_write;
	s->log.arg = s;
	s->log.io.init = io_init;
	s->log.io.bootstrap = io_bootstrap;
	s->log.io.set_term = io_set_term;
	s->log.io.set_vote = io_set_vote;
}

/* Return true if metadata1 is the only libraft file in dir. Temporary and probe files are ignored,
 * because libraft deletes them unread. */
static bool only_first_metadata(const char *dir)
{
	struct dirent *entry;
	DIR *d = opendir(dir);
	bool first = false;
	bool other = false;

	if (d == NULL)
		return false;
	while ((entry = readdir(d)) != NULL) {
		if (strcmp(entry->d_name, "metadata1") == 0)
			first = true;
		else if (entry->d_name[0] != '.' && strncmp(entry->d_name, "tmp-", 4) != 0 &&
		         strcmp(entry->d_name, STATE_DIR) != 0)
			other = true;
	}
	closedir(d);
	return first && !other;
}

/* Bootstrap writes the term and then the first entry. After a crash in between, libraft refuses to
 * bootstrap again, so delete the metadata. This is safe because it records no vote. */
static void undo_partial_bootstrap(const char *dir)
{
	static const uint8_t initial[METADATA_BYTES] = {[0] = 1, [8] = 1, [16] = 1};
	uint8_t content[METADATA_BYTES + 1];
	char path[DIR_NAME_MAX + 32];
	ssize_t n;
	int fd;

	if (!only_first_metadata(dir))
		return;
	snprintf(path, sizeof path, "%s/metadata1", dir);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	n = read(fd, content, sizeof content);
	close(fd);
	if (n == METADATA_BYTES && memcmp(content, initial, METADATA_BYTES) == 0)
		unlink(path);
}

enum status storage_open(struct uv_loop_s *loop, const char *dir, struct storage **ret,
                         const char **errmsg)
{
	char state_dir[DIR_NAME_MAX + 8];
	struct storage *s;
	enum status st;
	int rv;

	*errmsg = "the directory path is too long";
	if (strlen(dir) > DIR_NAME_MAX)
		return ST_IO;
	*errmsg = "out of memory";
	s = calloc(1, sizeof *s);
	if (s == NULL)
		return ST_NOMEM;
	s->transport.version = 1;
	s->transport.init = stub_transport_init;
	s->transport.listen = stub_transport_listen;
	s->transport.connect = stub_transport_connect;
	s->transport.close = stub_transport_close;
	memcpy(s->dir, dir, strlen(dir) + 1);
	undo_partial_bootstrap(dir);
	rv = raft_uv_init(&s->log.io, loop, dir, &s->transport);
	if (rv != 0) {
		*errmsg = raft_strerror(rv);
		free(s);
		return rv == RAFT_NOMEM ? ST_NOMEM : ST_IO;
	}
	snprintf(state_dir, sizeof state_dir, "%s/" STATE_DIR, dir);
	st = chunk_files_open(loop, state_dir, &s->chunks, errmsg);
	if (st != ST_OK) {
		raft_uv_close(&s->log.io);
		free(s);
		return st;
	}
	s->tracer.version = 2;
	s->tracer.emit = trace_cb;
	raft_uv_set_tracer(&s->log.io, &s->tracer);
	/* Automatic recovery could discard entries that this voter has acknowledged. */
	raft_uv_set_auto_recovery(&s->log.io, false);
	raft_uv_set_disk_retry(&s->log.io, DISK_RETRY_MS);
	override_backend_methods(s);
	aio_reaper_start(aio_reaper_global());
	*ret = s;
	return ST_OK;
}

void storage_on_failure(struct storage *s, void (*failed_cb)(void *arg, const char *errmsg),
                        void *arg)
{
	s->failed_cb = failed_cb;
	s->failed_arg = arg;
}

void storage_on_written(struct storage *s, void (*written_cb)(void *arg, int64_t us), void *arg)
{
	s->written_cb = written_cb;
	s->written_arg = arg;
}

void storage_submit(struct storage *s)
{
	log_writer_submit(&s->log);
}

void storage_defer_writes(struct storage *s, bool defer)
{
	s->log.defer_writes = defer;
	if (!defer)
		log_writer_submit(&s->log);
}

uint64_t storage_write_count(const struct storage *s, bool *ret_busy)
{
	*ret_busy = s->log.write != NULL;
	return s->writes;
}

int64_t storage_take_slowest_us(struct storage *s)
{
	const int64_t slowest_us = s->slowest_us;

	s->slowest_us = 0;
	return slowest_us;
}

int64_t storage_blocked_us(const struct storage *s, int64_t span_us)
{
	const int64_t span_start_us = now_us() - span_us;
	const int64_t from_us = MAX(s->blocked_from_us, span_start_us);

	return MAX(s->blocked_until_us - from_us, 0);
}

struct raft_io *storage_io(struct storage *s)
{
	return &s->log.io;
}

struct chunk_disk *storage_chunks(struct storage *s)
{
	return chunk_files_disk(s->chunks);
}

void storage_close(struct storage *s)
{
	if (s == NULL)
		return;
	chunk_files_close(s->chunks);
	raft_uv_close(&s->log.io);
	aio_reaper_stop(aio_reaper_global());
	log_writer_close(&s->log);
	free(s);
}
