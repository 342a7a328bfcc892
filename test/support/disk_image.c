#include "disk_image.h"

#include <assert.h>
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <raft.h>
#include <uv.h>

#include "replication/consensus/storage.h"

enum { SPARE_BYTES = 8192 };

static void join_path(const char *dir, const char *name, char ret[512])
{
	snprintf(ret, 512, "%.300s/%.100s", dir, name);
}

/* Read the file f->name from dir. Returns false if it was deleted, renamed or truncated. */
static bool read_file(struct dir_image_file *f, const char *dir)
{
	struct stat info;
	char path[512];
	uint8_t *bytes;
	ssize_t n;
	int fd;

	join_path(dir, f->name, path);
	fd = open(path, O_RDONLY);
	if (fd < 0)
		return false;
	fstat(fd, &info);
	f->size = (size_t)info.st_size;
	bytes = calloc(1, f->size + SPARE_BYTES);
	assert(bytes != NULL);
	n = read(fd, bytes, f->size);
	assert(n >= 0);
	close(fd);
	if ((size_t)n < f->size) {
		free(bytes);
		return false;
	}
	for (f->used = f->size; f->used > 0 && bytes[f->used - 1] == 0; f->used--)
		;
	f->bytes = realloc(bytes, f->used + SPARE_BYTES);
	assert(f->bytes != NULL);
	return true;
}

void dir_image_read(struct dir_image *image, const char *dir)
{
	struct dirent *entry;
	DIR *d = opendir(dir);

	assert(d != NULL);
	image->n = 0;
	while ((entry = readdir(d)) != NULL) {
		struct dir_image_file *f = &image->files[image->n];

		/* Skip subdirectories, such as the one that holds the snapshot chunks. */
		if (entry->d_name[0] == '.' || entry->d_type == DT_DIR)
			continue;
		assert(image->n < DIR_IMAGE_FILES_MAX);
		snprintf(f->name, sizeof f->name, "%.79s", entry->d_name);
		if (read_file(f, dir)) {
			image->n++;
			continue;
		}
		/* A running node changed the directory, so restart the scan. */
		dir_image_free(image);
		rewinddir(d);
	}
	closedir(d);
}

void dir_image_free(struct dir_image *image)
{
	while (image->n > 0)
		free(image->files[--image->n].bytes);
}

static void clear_directory(const char *dir)
{
	struct dirent *entry;
	DIR *d = opendir(dir);

	assert(d != NULL);
	while ((entry = readdir(d)) != NULL)
		unlinkat(dirfd(d), entry->d_name, 0);
	closedir(d);
}

void dir_image_write(const struct dir_image *image, const char *dir)
{
	char path[512];
	size_t i;

	clear_directory(dir);
	for (i = 0; i < image->n; i++) {
		const struct dir_image_file *f = &image->files[i];
		const size_t n = f->used < f->size ? f->used : f->size;
		int fd;

		join_path(dir, f->name, path);
		fd = open(path, O_WRONLY | O_CREAT, 0600);
		assert(fd >= 0);
		assert(write(fd, f->bytes, n) == (ssize_t)n);
		assert(ftruncate(fd, (off_t)f->size) == 0);
		close(fd);
	}
}

struct dir_image_file *dir_image_find(struct dir_image *image, const char *prefix,
                                      const char *suffix)
{
	struct dir_image_file *found = NULL;
	size_t i;

	for (i = 0; i < image->n; i++) {
		struct dir_image_file *f = &image->files[i];
		const size_t len = strlen(f->name);

		if (strncmp(f->name, prefix, strlen(prefix)) == 0 && len >= strlen(suffix) &&
		    strcmp(f->name + len - strlen(suffix), suffix) == 0 &&
		    (found == NULL || strcmp(f->name, found->name) > 0))
			found = f;
	}
	assert(found != NULL);
	return found;
}

static uint32_t fnv1a_update(uint32_t digest, const void *base, size_t len)
{
	const uint8_t *bytes = base;
	size_t i;

	for (i = 0; i < len; i++)
		digest = (digest ^ bytes[i]) * 16777619;
	return digest;
}

static void hash_and_free_entries(struct loaded_log *ret, struct raft_entry *entries,
                                  size_t digest_n)
{
	void *batch = NULL;
	size_t i;

	ret->digest = 2166136261u;
	for (i = 0; i < ret->n; i++) {
		if (i < digest_n) {
			ret->digest =
			    fnv1a_update(ret->digest, &entries[i].term, sizeof entries[i].term);
			ret->digest =
			    fnv1a_update(ret->digest, entries[i].buf.base, entries[i].buf.len);
		}
	}
	for (i = 0; i < ret->n; i++) {
		if (entries[i].batch != batch) {
			batch = entries[i].batch;
			raft_free(batch);
		}
	}
	raft_free(entries);
}

static void free_snapshot(struct raft_snapshot *snapshot)
{
	unsigned i;

	if (snapshot == NULL)
		return;
	raft_configuration_close(&snapshot->configuration);
	for (i = 0; i < snapshot->n_bufs; i++)
		raft_free(snapshot->bufs[i].base);
	raft_free(snapshot->bufs);
	raft_free(snapshot);
}

static void on_close(struct raft_io *io)
{
	(void)io;
}

/* Open the storage in dir. Load the log if ret->term is 0; otherwise persist ret->term and
 * ret->vote. */
static void load_or_write_vote(const char *dir, size_t digest_n, struct loaded_log *ret)
{
	struct raft_snapshot *snapshot = NULL;
	struct raft_entry *entries = NULL;
	struct storage *storage;
	raft_index start;
	struct raft_io *io;
	const char *reason;
	uv_loop_t loop;
	raft_term term;
	raft_id vote;

	uv_loop_init(&loop);
	assert(storage_open(&loop, dir, &storage, &reason) == ST_OK);
	io = storage_io(storage);
	ret->rv = io->init(io, 10, "n0@disk#a");
	if (ret->rv == 0 && ret->term != 0) {
		ret->rv = io->set_term(io, ret->term);
		if (ret->rv == 0 && ret->vote != 0)
			ret->rv = io->set_vote(io, ret->vote);
	} else if (ret->rv == 0) {
		ret->rv = io->load(io, &term, &vote, &snapshot, &start, &entries, &ret->n);
		ret->term = term;
		ret->vote = vote;
		if (ret->rv == 0) {
			hash_and_free_entries(ret, entries, digest_n);
			free_snapshot(snapshot);
		}
	}
	snprintf(ret->errmsg, sizeof ret->errmsg, "%s", io->errmsg);
	io->close(io, on_close);
	uv_run(&loop, UV_RUN_DEFAULT);
	storage_close(storage);
	uv_loop_close(&loop);
}

void log_load(const char *dir, size_t digest_n, struct loaded_log *ret)
{
	memset(ret, 0, sizeof *ret);
	load_or_write_vote(dir, digest_n, ret);
}

void log_write_vote(const char *dir, uint64_t term, uint64_t vote)
{
	struct loaded_log log = {.term = term, .vote = vote};

	load_or_write_vote(dir, 0, &log);
	assert(log.rv == 0);
}
