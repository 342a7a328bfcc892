#include "node/identity_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "lib/os/async_writer.h"
#include "lib/os/atomic_file.h"

enum { IDENTITY_PATH_MAX = 1100, IDENTITY_READ_MAX = 16384 };

enum status identity_load(const char *dir, struct identity *ret, struct parse_error *fault)
{
	char path[IDENTITY_PATH_MAX];
	uint8_t bytes[IDENTITY_READ_MAX];
	ssize_t n;
	int fd;

	*fault = (struct parse_error){ST_IO, 0, "the identity file cannot be read"};
	(void)snprintf(path, sizeof path, "%s/identity", dir);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? ST_NOT_FOUND : ST_IO;
	n = read(fd, bytes, sizeof bytes);
	(void)close(fd);
	if (n < 0)
		return ST_IO;
	return identity_decode(bytes, (size_t)n, ret, fault);
}

bool identity_may_be_member(const char *dir)
{
	struct parse_error fault;
	struct identity identity;
	const enum status st = identity_load(dir, &identity, &fault);

	return st == ST_OK ? identity.state != IDENTITY_EMPTY : st != ST_NOT_FOUND;
}

const char *identity_read_remedy(int error)
{
	return error == EACCES || error == EPERM
	           ? "Make the node's user the owner of all its files, with `chown -R`"
	           : "Check its disk and mount";
}

enum status identity_store(const char *dir, const struct identity *id)
{
	char path[IDENTITY_PATH_MAX];
	AUTO_BUF b = buf_with_limit(IDENTITY_READ_MAX);
	enum status st;

	(void)snprintf(path, sizeof path, "%s/identity", dir);
	identity_encode(id, &b);
	st = buf_status(&b);
	if (st == ST_OK)
		st = atomic_file_replace(path, 0600, b.base, b.len);
	return st;
}

static void store_in_background(void *arg, const void *id, size_t len)
{
	struct identity_file *f = arg;

	(void)len;
	if (identity_store(f->dir, id) != ST_OK)
		return; /* the next write contains the complete identity */
}

enum status identity_file_init(struct identity_file *f, const char *dir)
{
	f->dir = dir;
	return async_writer_new(store_in_background, f, &f->writer);
}

void identity_file_close(struct identity_file *f)
{
	async_writer_free(f->writer);
	f->writer = NULL;
}

enum status identity_file_store(struct identity_file *f, const struct identity *id)
{
	async_writer_flush(f->writer);
	return identity_store(f->dir, id);
}

void identity_file_store_async(struct identity_file *f, const struct identity *id)
{
	if (async_writer_enqueue(f->writer, id, sizeof *id) != ST_OK)
		return;
}
