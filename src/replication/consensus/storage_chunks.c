#include "replication/consensus/storage_chunks.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <raft/uv.h>

#include "lib/base/queue.h"
#include "lib/os/atomic_file.h"
#include "replication/consensus/storage_checkpoint.h"
#include "replication/store/snapshot.h"

enum {
	DIR_BYTES = 1024,                                      /* directory path */
	SUFFIX_BYTES = 32,                                     /* temporary file suffix */
	PATH_BYTES = DIR_BYTES + CHUNK_NAME_MAX + SUFFIX_BYTES /* full file path */
};

/* syncfs() also writes the data of other programs, so the first few chunks are synced singly. */
enum { SINGLE_SYNCS_MAX = 32 };

/* A chunk that is written, but still has its temporary name. */
struct staged_chunk {
	struct chunk_name name;
	uint64_t seq;
};

/* The versions of one chunk that exist on disk. */
struct versions {
	struct chunk_name *names; /* owned */
	unsigned n;               /* used */
	unsigned cap;             /* allocated */
};

struct chunk_files {
	struct chunk_disk disk;
	struct chunk_disk_ops ops;
	bool has_listener; /* the callbacks in ops are registered */
	struct uv_loop_s *loop;
	struct versions chunks[SNAPSHOT_CHUNKS];
	struct removal *removal; /* deletion in progress, or NULL */
	unsigned pending;        /* jobs in worker threads */
	uint64_t stores;         /* writes started; makes temporary names unique */
	bool saving_checkpoint;  /* a commit checkpoint write is in flight */
	bool closing;            /* free this struct when the last job finishes */
	char dir[DIR_BYTES];

	bool trusts_syncfs;
	unsigned single_syncs; /* since the last publish() */
	/* A worker thread reads these during publish(). */
	struct staged_chunk staged[SNAPSHOT_CHUNKS];
	size_t n_staged;
};

/* A chunk write, read or sync that runs in the thread pool. */
struct job {
	uv_work_t work;
	struct chunk_files *files;
	struct chunk_name name;
	uint64_t tag;
	uint64_t seq;    /* write sequence number, for the temporary name */
	uint64_t offset; /* file offset for reads */
	uint8_t *bytes;  /* borrowed for writes, owned for reads */
	size_t len;
	bool is_staged;   /* the write leaves its file under the temporary name */
	size_t n_renamed; /* by publish(), from the end of files->staged */
	enum status st;   /* result */
};

/* A batch of chunk files being deleted. Writes to these names fail with ST_BUSY until it
 * completes. */
struct removal {
	uv_work_t work;
	struct chunk_files *files;
	size_t n;
	struct chunk_name names[];
};

static struct chunk_files *files_from_disk(struct chunk_disk *d)
{
	return CONTAINER_OF(d, struct chunk_files, disk);
}

static bool chunk_name_equal(const struct chunk_name *a, const struct chunk_name *b)
{
	return a->chunk == b->chunk && a->modified_index == b->modified_index &&
	       a->checksum == b->checksum;
}

static void chunk_path(const struct chunk_files *f, const struct chunk_name *name,
                       const char *suffix, char ret[PATH_BYTES])
{
	char text[CHUNK_NAME_MAX];

	chunk_name_format(name, text);
	snprintf(ret, PATH_BYTES, "%s/%s%s", f->dir, text, suffix);
}

static void temporary_path(const struct chunk_files *f, const struct chunk_name *name, uint64_t seq,
                           char ret[PATH_BYTES])
{
	char suffix[SUFFIX_BYTES];

	snprintf(suffix, sizeof suffix, ".%" PRIu64 ".tmp", seq);
	chunk_path(f, name, suffix, ret);
}

static enum status index_chunk(struct chunk_files *f, const struct chunk_name *name)
{
	struct versions *v = &f->chunks[name->chunk];
	unsigned i;

	for (i = 0; i < v->n; i++) {
		if (chunk_name_equal(&v->names[i], name))
			return ST_OK;
	}
	if (v->n == v->cap) {
		unsigned cap = v->cap == 0 ? 4 : 2 * v->cap;
		struct chunk_name *names = realloc(v->names, cap * sizeof *names);

		if (names == NULL)
			return ST_NOMEM;
		v->names = names;
		v->cap = cap;
	}
	v->names[v->n++] = *name;
	return ST_OK;
}

static void files_free(struct chunk_files *f)
{
	unsigned i;

	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		free(f->chunks[i].names);
	free(f);
}

static void job_finished(struct chunk_files *f)
{
	f->pending--;
	if (f->closing && f->pending == 0)
		files_free(f);
}

static bool files_has(struct chunk_disk *d, const struct chunk_name *name)
{
	const struct versions *v = &files_from_disk(d)->chunks[name->chunk];
	unsigned i;

	for (i = 0; i < v->n; i++) {
		if (chunk_name_equal(&v->names[i], name))
			return true;
	}
	return false;
}

/* Pass a file's data to the disk, without making it durable. That reports its write errors, which
 * syncfs() does only since Linux 5.8. */
static enum status write_unsynced(const char *path, const uint8_t *bytes, size_t len)
{
	const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	const unsigned flags =
	    SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
	enum status st;

	if (fd < 0)
		return file_errno_to_status(errno);
	st = file_write_all(fd, bytes, len);
	if (st == ST_OK && sync_file_range(fd, 0, 0, flags) != 0)
		st = file_errno_to_status(errno);
	if (close(fd) != 0 && st == ST_OK)
		st = file_errno_to_status(errno);
	if (st != ST_OK)
		(void)unlink(path);
	return st;
}

/* A local snapshot and a fetch may write the same chunk version concurrently. The contents are
 * identical, so the second safely replaces the first. */
static void store_work(uv_work_t *work)
{
	struct job *job = CONTAINER_OF(work, struct job, work);
	char path[PATH_BYTES];
	char temp[PATH_BYTES];

	chunk_path(job->files, &job->name, "", path);
	temporary_path(job->files, &job->name, job->seq, temp);
	if (job->is_staged)
		job->st = write_unsynced(temp, job->bytes, job->len);
	else
		job->st = atomic_file_write_rename(temp, path, 0600, job->bytes, job->len);
}

static void store_done(uv_work_t *work, int status)
{
	struct job *job = CONTAINER_OF(work, struct job, work);
	struct chunk_files *f = job->files;

	if (status != 0)
		job->st = ST_NOMEM; /* canceled before it started */
	if (job->st == ST_OK && job->is_staged) {
		assert(f->n_staged < SNAPSHOT_CHUNKS);
		f->staged[f->n_staged++] = (struct staged_chunk){job->name, job->seq};
	} else if (job->st == ST_OK) {
		job->st = index_chunk(f, &job->name);
	}
	if (f->has_listener)
		f->ops.on_stored(f->ops.arg, job->tag, job->st, job->bytes, job->len);
	else
		free(job->bytes);
	free(job);
	job_finished(f);
}

static enum status queue_job(struct chunk_files *f, const struct job *params, uv_work_cb work,
                             uv_after_work_cb after)
{
	struct job *job = malloc(sizeof *job);

	if (job == NULL)
		return ST_NOMEM;
	*job = *params;
	job->files = f;
	if (uv_queue_work(f->loop, &job->work, work, after) != 0) {
		free(job);
		return ST_NOMEM;
	}
	f->pending++;
	return ST_OK;
}

static bool being_removed(const struct chunk_files *f, const struct chunk_name *name)
{
	size_t i;

	for (i = 0; f->removal != NULL && i < f->removal->n; i++) {
		if (chunk_name_equal(&f->removal->names[i], name))
			return true;
	}
	return false;
}

static enum status files_store(struct chunk_disk *d, const struct chunk_name *name, uint8_t *bytes,
                               size_t len, uint64_t tag)
{
	struct chunk_files *f = files_from_disk(d);
	const struct job job = {
	    .name = *name, .bytes = bytes, .len = len, .tag = tag, .seq = f->stores++};

	if (being_removed(f, name))
		return ST_BUSY;
	return queue_job(f, &job, store_work, store_done);
}

static enum status files_stage(struct chunk_disk *d, const struct chunk_name *name, uint8_t *bytes,
                               size_t len, uint64_t tag)
{
	struct chunk_files *f = files_from_disk(d);
	const struct job job = {.name = *name,
	                        .bytes = bytes,
	                        .len = len,
	                        .tag = tag,
	                        .seq = f->stores++,
	                        .is_staged = true};

	if (!f->trusts_syncfs || f->single_syncs++ < SINGLE_SYNCS_MAX)
		return files_store(d, name, bytes, len, tag);
	if (being_removed(f, name))
		return ST_BUSY;
	return queue_job(f, &job, store_work, store_done);
}

static void sync_work(uv_work_t *work)
{
	struct job *job = CONTAINER_OF(work, struct job, work);

	job->st = fsync_directory(job->files->dir);
}

static void sync_done(uv_work_t *work, int status)
{
	struct job *job = CONTAINER_OF(work, struct job, work);
	struct chunk_files *f = job->files;

	if (f->has_listener)
		f->ops.on_synced(f->ops.arg, job->tag, status == 0 ? job->st : ST_IO);
	free(job);
	job_finished(f);
}

static enum status files_sync(struct chunk_disk *d, uint64_t tag)
{
	const struct job job = {.tag = tag};

	return queue_job(files_from_disk(d), &job, sync_work, sync_done);
}

static enum status sync_file_system(const char *dir)
{
	const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	enum status st;

	if (fd < 0)
		return ST_IO;
	st = syncfs(fd) == 0 ? ST_OK : ST_IO;
	(void)close(fd);
	return st;
}

static void publish_work(uv_work_t *work)
{
	struct job *job = CONTAINER_OF(work, struct job, work);
	const struct chunk_files *f = job->files;
	char path[PATH_BYTES];
	char temp[PATH_BYTES];

	job->st = f->n_staged == 0 ? ST_OK : sync_file_system(f->dir);
	while (job->st == ST_OK && job->n_renamed < f->n_staged) {
		const struct staged_chunk *chunk = &f->staged[f->n_staged - 1 - job->n_renamed];

		chunk_path(f, &chunk->name, "", path);
		temporary_path(f, &chunk->name, chunk->seq, temp);
		if (rename(temp, path) == 0)
			job->n_renamed++;
		else
			job->st = file_errno_to_status(errno);
	}
	if (job->st == ST_OK)
		job->st = fsync_directory(f->dir);
}

static void publish_done(uv_work_t *work, int status)
{
	struct job *job = CONTAINER_OF(work, struct job, work);
	struct chunk_files *f = job->files;

	for (size_t i = 0; i < job->n_renamed; i++) {
		if (index_chunk(f, &f->staged[--f->n_staged].name) != ST_OK)
			job->st = ST_NOMEM;
	}
	f->single_syncs = 0;
	sync_done(work, status);
}

static enum status files_publish(struct chunk_disk *d, uint64_t tag)
{
	const struct job job = {.tag = tag};

	return queue_job(files_from_disk(d), &job, publish_work, publish_done);
}

static enum status read_all(int fd, uint8_t *bytes, size_t len, uint64_t offset)
{
	while (len > 0) {
		ssize_t n = pread(fd, bytes, len, (off_t)offset);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return ST_IO;
		if (n == 0)
			return ST_NOT_FOUND;
		bytes += n;
		len -= (size_t)n;
		offset += (uint64_t)n;
	}
	return ST_OK;
}

static enum status read_file(struct job *job, int fd)
{
	struct stat info;

	if (fstat(fd, &info) != 0 || info.st_size < 0)
		return ST_IO;
	if (job->offset > (uint64_t)info.st_size)
		return ST_NOT_FOUND;
	if (job->len == SIZE_MAX)
		job->len = (size_t)((uint64_t)info.st_size - job->offset);
	/* Allocate an extra byte, since malloc(0) may return NULL. */
	job->bytes = malloc(job->len + 1);
	if (job->bytes == NULL)
		return ST_NOMEM;
	return read_all(fd, job->bytes, job->len, job->offset);
}

static void read_work(uv_work_t *work)
{
	struct job *job = CONTAINER_OF(work, struct job, work);
	char path[PATH_BYTES];
	int fd;

	chunk_path(job->files, &job->name, "", path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0) {
		job->st = file_errno_to_status(errno);
		return;
	}
	job->st = read_file(job, fd);
	close(fd);
}

static void read_done(uv_work_t *work, int status)
{
	struct job *job = CONTAINER_OF(work, struct job, work);
	struct chunk_files *f = job->files;

	if (f->has_listener)
		f->ops.on_read(f->ops.arg, job->tag, status == 0 ? job->st : ST_NOMEM, job->bytes,
		               job->len);
	else
		free(job->bytes);
	free(job);
	job_finished(f);
}

static enum status files_read(struct chunk_disk *d, const struct chunk_name *name, uint64_t offset,
                              size_t len, uint64_t tag)
{
	const struct job job = {.name = *name, .offset = offset, .len = len, .tag = tag};

	return queue_job(files_from_disk(d), &job, read_work, read_done);
}

static void checkpoint_path(const struct chunk_files *f, char ret[PATH_BYTES])
{
	snprintf(ret, PATH_BYTES, "%s/committed", f->dir);
}

static void checkpoint_done(void *arg)
{
	struct chunk_files *f = arg;

	f->saving_checkpoint = false;
	job_finished(f);
}

/* Start writing a commit checkpoint. Returns false if one is already in flight or the write cannot
 * start. */
static bool files_save_checkpoint(struct chunk_disk *d, const struct commit_checkpoint *checkpoint)
{
	struct chunk_files *f = files_from_disk(d);
	char path[PATH_BYTES];

	checkpoint_path(f, path);
	if (f->saving_checkpoint ||
	    storage_checkpoint_write(f->loop, path, checkpoint, checkpoint_done, f) != ST_OK)
		return false;
	f->saving_checkpoint = true;
	f->pending++;
	return true;
}

static enum status files_load_checkpoint(struct chunk_disk *d, struct commit_checkpoint *ret)
{
	char path[PATH_BYTES];

	checkpoint_path(files_from_disk(d), path);
	return storage_checkpoint_read(path, ret);
}

/* Read a file directly into b. This avoids a copy, as the entire state is loaded this way at
 * startup. */
static enum status load_file(int fd, struct buf *b)
{
	const size_t start = b->len;
	struct stat info;
	enum status st;
	uint8_t *at;

	if (fstat(fd, &info) != 0 || info.st_size < 0)
		return ST_IO;
	at = buf_extend(b, (size_t)info.st_size);
	if (at == NULL)
		return buf_status(b);
	st = read_all(fd, at, (size_t)info.st_size, 0);
	if (st != ST_OK)
		b->len = start;
	return st;
}

static enum status files_load(struct chunk_disk *d, const struct chunk_name *name, struct buf *b)
{
	char path[PATH_BYTES];
	enum status st;
	int fd;

	chunk_path(files_from_disk(d), name, "", path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return file_errno_to_status(errno);
	st = load_file(fd, b);
	close(fd);
	return st;
}

static void remove_work(uv_work_t *work)
{
	struct removal *r = CONTAINER_OF(work, struct removal, work);
	char path[PATH_BYTES];
	size_t i;

	/* Ignore errors: leftover files are found again at the next startup. */
	for (i = 0; i < r->n; i++) {
		chunk_path(r->files, &r->names[i], "", path);
		(void)unlink(path);
	}
}

static void remove_done(uv_work_t *work, int status)
{
	struct removal *r = CONTAINER_OF(work, struct removal, work);
	struct chunk_files *f = r->files;

	(void)status;
	f->removal = NULL;
	free(r);
	job_finished(f);
}

static size_t count_versions(const struct chunk_files *f)
{
	size_t n = 0;
	unsigned i;

	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		n += f->chunks[i].n;
	return n;
}

/* Move the chunks that keep_cb rejects from the index to the deletion batch r. */
static void collect_unreferenced(struct chunk_files *f, struct removal *r,
                                 bool (*keep_cb)(void *arg, const struct chunk_name *name),
                                 void *arg)
{
	unsigned chunk;

	for (chunk = 0; chunk < SNAPSHOT_CHUNKS; chunk++) {
		struct versions *v = &f->chunks[chunk];
		unsigned kept = 0;
		unsigned i;

		for (i = 0; i < v->n; i++) {
			if (keep_cb(arg, &v->names[i]))
				v->names[kept++] = v->names[i];
			else
				r->names[r->n++] = v->names[i];
		}
		v->n = kept;
	}
}

/* Delete the chunks that keep_cb rejects. If a deletion is already running, they are left for the
 * next call. */
static void files_prune(struct chunk_disk *d,
                        bool (*keep_cb)(void *arg, const struct chunk_name *name), void *arg)
{
	struct chunk_files *f = files_from_disk(d);
	struct removal *r;

	if (f->removal != NULL)
		return;
	r = malloc(sizeof *r + count_versions(f) * sizeof r->names[0]);
	if (r == NULL)
		return;
	r->files = f;
	r->n = 0;
	collect_unreferenced(f, r, keep_cb, arg);
	if (r->n == 0 || uv_queue_work(f->loop, &r->work, remove_work, remove_done) != 0) {
		free(r);
		return;
	}
	f->removal = r;
	f->pending++;
}

static void files_set_listener(struct chunk_disk *d, const struct chunk_disk_ops *ops)
{
	struct chunk_files *f = files_from_disk(d);

	f->has_listener = ops != NULL;
	if (ops != NULL)
		f->ops = *ops;
}

/* Index the existing chunk files and delete temporary files left by a previous run. */
static enum status scan_directory(struct chunk_files *f)
{
	struct dirent *entry;
	enum status st = ST_OK;
	DIR *d = opendir(f->dir);

	if (d == NULL)
		return ST_IO;
	while (st == ST_OK && (entry = readdir(d)) != NULL) {
		const char *end = strrchr(entry->d_name, '.');
		struct chunk_name name;

		if (end != NULL && strcmp(end, ".tmp") == 0)
			(void)unlinkat(dirfd(d), entry->d_name, 0);
		else if (chunk_name_parse(entry->d_name, &name) == ST_OK)
			st = index_chunk(f, &name);
	}
	closedir(d);
	return st;
}

/* On other file systems, such as those of FUSE, syncfs() may succeed without doing anything. */
static bool has_reliable_syncfs(const char *dir)
{
	struct statfs info;

	if (statfs(dir, &info) != 0)
		return false;
	return info.f_type == EXT4_SUPER_MAGIC || info.f_type == XFS_SUPER_MAGIC ||
	       info.f_type == BTRFS_SUPER_MAGIC;
}

static const char *describe_errno(const char *operation)
{
	static thread_local char text[128];

	(void)snprintf(text, sizeof text, "cannot %s the snapshot chunk directory: %s", operation,
	               strerror(errno));
	return text;
}

enum status chunk_files_open(struct uv_loop_s *loop, const char *dir, struct chunk_files **ret,
                             const char **errmsg)
{
	struct chunk_files *f;
	enum status st;

	*errmsg = "the directory path is too long";
	if (strlen(dir) >= DIR_BYTES)
		return ST_IO;
	*errmsg = "out of memory";
	f = calloc(1, sizeof *f);
	if (f == NULL)
		return ST_NOMEM;
	snprintf(f->dir, sizeof f->dir, "%s", dir);
	f->loop = loop;
	f->disk.set_listener = files_set_listener;
	f->disk.has = files_has;
	f->disk.store = files_store;
	f->disk.sync = files_sync;
	f->disk.stage = files_stage;
	f->disk.publish = files_publish;
	f->disk.read = files_read;
	f->disk.load = files_load;
	f->disk.save_checkpoint = files_save_checkpoint;
	f->disk.load_checkpoint = files_load_checkpoint;
	f->disk.prune = files_prune;
	if (mkdir(dir, 0700) != 0 && errno != EEXIST) {
		*errmsg = describe_errno("create");
		files_free(f);
		return ST_IO;
	}
	f->trusts_syncfs = has_reliable_syncfs(dir);
	st = scan_directory(f);
	if (st == ST_IO)
		*errmsg = describe_errno("read");
	if (st != ST_OK) {
		files_free(f);
		return st;
	}
	*ret = f;
	return ST_OK;
}

struct chunk_disk *chunk_files_disk(struct chunk_files *f)
{
	return &f->disk;
}

void chunk_files_close(struct chunk_files *f)
{
	if (f == NULL)
		return;
	f->has_listener = false;
	f->closing = true;
	if (f->pending == 0)
		files_free(f);
}
