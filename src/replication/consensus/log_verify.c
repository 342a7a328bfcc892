#include "replication/consensus/log_verify.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/text.h"

enum {
	NAME_BYTES = 80,           /* longer than any libraft file name */
	PATH_BYTES = 1024,         /* directory plus file name; enforced by storage_open() */
	FILE_BYTES_MAX = 16 << 20, /* twice the segment size; snapshot data is not read */
	FILES_MAX = 1 << 20,       /* segments and snapshots in one directory */
};

enum file_kind { KIND_OTHER, KIND_OPEN, KIND_CLOSED, KIND_SNAPSHOT, KIND_META };

struct log_file {
	enum file_kind kind;
	unsigned long long major;   /* open segment: counter; closed: first index; snapshot: term */
	unsigned long long minor;   /* last index of a closed segment or snapshot */
	size_t truncate_at;         /* offset of an open segment's torn tail, or SIZE_MAX */
	unsigned long long entries; /* intact entries in an open segment */
	unsigned long long first_index; /* index of the first of them, or 0 if unknown */
	bool remove;                    /* closed segment left by an interrupted truncation */
	char name[NAME_BYTES];
};

struct log_verifier {
	const char *dir;
	char *errmsg;
	size_t errmsg_size;
	struct log_file *files; /* owned */
	size_t n;
	size_t cap;
};

PRINTF(3, 4)
static enum status set_error(const struct log_verifier *a, enum status st, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(a->errmsg, a->errmsg_size, fmt, args);
	va_end(args);
	return st;
}

/* Match name against prefix, n dash-separated numbers and suffix. Store the numbers in ret. */
static bool parse_file_name(const char *name, const char *prefix, unsigned n, const char *suffix,
                            unsigned long long ret[3])
{
	unsigned i;
	char *end;

	if (!text_starts_with(name, prefix))
		return false;
	name += strlen(prefix);
	for (i = 0; i < n; i++) {
		if (i > 0 && *name++ != '-')
			return false;
		if (!isdigit((unsigned char)*name))
			return false;
		ret[i] = strtoull(name, &end, 10);
		name = end;
	}
	return strcmp(name, suffix) == 0;
}

static void classify_file(struct log_file *f)
{
	unsigned long long n[3] = {0};

	if (parse_file_name(f->name, "open-", 1, "", n))
		f->kind = KIND_OPEN;
	else if (parse_file_name(f->name, "", 2, "", n))
		f->kind = KIND_CLOSED;
	else if (parse_file_name(f->name, "snapshot-", 3, "", n))
		f->kind = KIND_SNAPSHOT;
	else if (parse_file_name(f->name, "snapshot-", 3, ".meta", n))
		f->kind = KIND_META;
	f->major = n[0];
	f->minor = n[1];
	f->truncate_at = SIZE_MAX;
}

static enum status add_file(struct log_verifier *a, const char *name)
{
	struct log_file *grown;

	if (strlen(name) >= NAME_BYTES)
		return ST_OK; /* not a libraft file */
	if (a->n == a->cap) {
		if (a->cap >= FILES_MAX)
			return ST_LIMIT;
		a->cap = a->cap == 0 ? 64 : 2 * a->cap;
		grown = realloc(a->files, a->cap * sizeof *grown);
		if (grown == NULL)
			return ST_NOMEM;
		a->files = grown;
	}
	memset(&a->files[a->n], 0, sizeof a->files[a->n]);
	memcpy(a->files[a->n].name, name, strlen(name) + 1);
	classify_file(&a->files[a->n]);
	if (a->files[a->n].kind != KIND_OTHER)
		a->n++;
	return ST_OK;
}

static int compare_files(const void *left, const void *right)
{
	const struct log_file *l = left;
	const struct log_file *r = right;

	if (l->kind != r->kind)
		return l->kind < r->kind ? -1 : 1;
	if (l->major != r->major)
		return l->major < r->major ? -1 : 1;
	if (l->minor != r->minor)
		return l->minor < r->minor ? -1 : 1;
	return strcmp(l->name, r->name);
}

static enum status list_files(struct log_verifier *a)
{
	const struct dirent *entry;
	DIR *d = opendir(a->dir);
	enum status st = ST_OK;

	if (d == NULL)
		return set_error(a, ST_IO, "cannot list the directory: %s", strerror(errno));
	while (st == ST_OK && (entry = readdir(d)) != NULL)
		st = add_file(a, entry->d_name);
	closedir(d);
	if (st != ST_OK)
		return set_error(a, st, "cannot list the directory: %s", status_text(st));
	if (a->n > 0)
		qsort(a->files, a->n, sizeof *a->files, compare_files);
	return ST_OK;
}

static void file_path(const struct log_verifier *a, const char *name, char ret[PATH_BYTES])
{
	(void)snprintf(ret, PATH_BYTES, "%s/%s", a->dir, name);
}

/* Read an entire file. The caller frees *ret. */
static enum status read_file(const struct log_verifier *a, const char *name, uint8_t **ret,
                             size_t *ret_len)
{
	char path[PATH_BYTES];
	uint8_t *bytes = NULL;
	struct stat info;
	size_t len = 0;
	ssize_t n = 1;
	int fd;

	file_path(a, name, path);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0 || fstat(fd, &info) != 0)
		goto err;
	if (info.st_size > FILE_BYTES_MAX) {
		close(fd);
		return set_error(a, ST_CORRUPT, "%s: too large", name);
	}
	bytes = malloc((size_t)info.st_size + 1);
	if (bytes == NULL)
		goto err;
	while (len < (size_t)info.st_size && n > 0) {
		n = read(fd, bytes + len, (size_t)info.st_size - len);
		if (n < 0)
			goto err;
		len += (size_t)n;
	}
	close(fd);
	*ret = bytes;
	*ret_len = len;
	return ST_OK;
err:
	set_error(a, ST_IO, "cannot read %s: %s", name, strerror(errno));
	free(bytes);
	if (fd >= 0)
		close(fd);
	return ST_IO;
}

static enum status check_open_segment(const struct log_verifier *a, struct log_file *f,
                                      const struct log_file **damaged)
{
	struct segment_scan scan;
	uint8_t *bytes = NULL;
	enum status st;
	size_t len = 0;

	st = read_file(a, f->name, &bytes, &len);
	if (st != ST_OK)
		return st;
	segment_scan(bytes, len, &scan);
	f->entries = scan.entries;
	f->first_index = scan.first_index;
	free(bytes);
	if (*damaged != NULL && (scan.batches > 0 || scan.has_later_batch))
		return set_error(a, ST_CORRUPT,
		                 "%s: damaged at byte %zu, and %s holds entries written later",
		                 (*damaged)->name, (*damaged)->truncate_at, f->name);
	if (scan.has_later_batch)
		return set_error(
		    a, ST_CORRUPT,
		    "%s: damaged at byte %zu, and entries written later follow at byte "
		    "%zu",
		    f->name, scan.valid_len, scan.later_batch_offset);
	if (scan.truncated)
		return set_error(a, ST_CORRUPT,
		                 "%s: damaged at byte %zu, the end of the file is missing", f->name,
		                 scan.valid_len);
	if (!scan.dirty)
		return ST_OK;
	f->truncate_at = scan.batches > 0 ? scan.valid_len : 0;
	if (*damaged == NULL)
		*damaged = f;
	return ST_OK;
}

static enum status check_meta(const struct log_verifier *a, const struct log_file *f)
{
	uint8_t *bytes = NULL;
	enum status st;
	size_t len = 0;

	st = read_file(a, f->name, &bytes, &len);
	if (st != ST_OK)
		return st;
	st = snapshot_meta_check(bytes, len);
	free(bytes);
	if (st != ST_OK)
		return set_error(a, st, "%s: damaged, checksum mismatch in bytes 0 to %zu", f->name,
		                 len);
	return ST_OK;
}

/* Return the index of the snapshot's .meta file in a->files, or a->n if it is missing. */
static size_t find_meta_file(const struct log_verifier *a, const struct log_file *snapshot)
{
	const size_t len = strlen(snapshot->name);
	size_t i;

	for (i = 0; i < a->n; i++) {
		const struct log_file *f = &a->files[i];

		if (f->kind == KIND_META && strncmp(f->name, snapshot->name, len) == 0 &&
		    strcmp(f->name + len, ".meta") == 0)
			break;
	}
	return i;
}

static enum status check_snapshot(const struct log_verifier *a, size_t at)
{
	const struct log_file *f = &a->files[at];
	const size_t meta = find_meta_file(a, f);
	char path[PATH_BYTES];
	struct stat info;

	if (meta == a->n) {
		/* libraft deletes an old snapshot's metadata first, but never deletes the newest
		 * snapshot. */
		if (at + 1 < a->n && a->files[at + 1].kind == KIND_SNAPSHOT)
			return ST_OK;
		return set_error(a, ST_CORRUPT, "%s: metadata file %s.meta is missing", f->name,
		                 f->name);
	}
	file_path(a, f->name, path);
	if (stat(path, &info) == 0 && info.st_size == 0)
		return set_error(a, ST_CORRUPT, "%s: damaged at byte 0, the file is empty",
		                 f->name);
	return check_meta(a, &a->files[meta]);
}

/* libraft truncates a segment by copying the retained entries to a new file and deleting the old
 * one. A crash in between leaves both, which libraft cannot load. Mark the shorter one for
 * removal. */
static void find_interrupted_truncation(const struct log_verifier *a)
{
	size_t i;

	for (i = 0; i + 1 < a->n; i++) {
		struct log_file *f = &a->files[i];

		f->remove =
		    f->kind == KIND_CLOSED && f[1].kind == KIND_CLOSED && f->major == f[1].major;
	}
}

/* libraft would rename an open segment that follows a gap to the wrong indexes. Reject it first, so
 * that putting the missing file back repairs the log. */
static enum status check_gap_before_open_segments(const struct log_verifier *a)
{
	unsigned long long last = 0;

	for (size_t i = 0; i < a->n; i++) {
		const struct log_file *f = &a->files[i];

		if ((f->kind == KIND_CLOSED || f->kind == KIND_SNAPSHOT) && f->minor > last)
			last = f->minor;
	}
	for (size_t i = 0; i < a->n; i++) {
		const struct log_file *f = &a->files[i];

		if (f->first_index > last + 1)
			return set_error(
			    a, ST_CORRUPT,
			    "%s: the preceding segment, with entries %llu to %llu, is missing",
			    f->name, last + 1, f->first_index - 1);
		last += f->entries;
	}
	return ST_OK;
}

static enum status check_files(const struct log_verifier *a)
{
	const struct log_file *damaged = NULL;
	enum status st = ST_OK;
	size_t i;

	find_interrupted_truncation(a);
	for (i = 0; i < a->n && st == ST_OK; i++) {
		if (a->files[i].kind == KIND_OPEN)
			st = check_open_segment(a, &a->files[i], &damaged);
		else if (a->files[i].kind == KIND_SNAPSHOT)
			st = check_snapshot(a, i);
	}
	return st;
}

static bool truncate_file(const char *path, size_t size)
{
	int fd = open(path, O_WRONLY | O_CLOEXEC);
	bool ok;

	if (fd < 0)
		return false;
	ok = ftruncate(fd, (off_t)size) == 0 && fsync(fd) == 0;
	close(fd);
	return ok;
}

/* Truncate torn tails and remove leftover segments. Called only after all checks pass. */
static enum status repair_files(const struct log_verifier *a)
{
	char path[PATH_BYTES];
	size_t i;

	for (i = 0; i < a->n; i++) {
		const struct log_file *f = &a->files[i];

		file_path(a, f->name, path);
		if (f->remove && unlink(path) != 0)
			return set_error(a, ST_IO, "cannot remove %s: %s", f->name,
			                 strerror(errno));
		if (f->truncate_at != SIZE_MAX && !truncate_file(path, f->truncate_at))
			return set_error(a, ST_IO, "cannot truncate %s: %s", f->name,
			                 strerror(errno));
	}
	return ST_OK;
}

enum status log_verify_and_repair(const char *dir, char *errmsg, size_t errmsg_size)
{
	struct log_verifier a = {.dir = dir, .errmsg = errmsg, .errmsg_size = errmsg_size};
	enum status st;

	st = list_files(&a);
	if (st == ST_OK)
		st = check_files(&a);
	if (st == ST_OK)
		st = check_gap_before_open_segments(&a);
	if (st == ST_OK)
		st = repair_files(&a);
	free(a.files);
	return st;
}
