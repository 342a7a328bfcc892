#include "replication/consensus/storage_checkpoint.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <raft/uv.h>

#include "lib/base/queue.h"
#include "lib/os/atomic_file.h"
#include "replication/consensus/commit_checkpoint_format.h"

/* Suffix shared by all incomplete files in the directory. */
#define TEMP_SUFFIX ".tmp"

struct checkpoint_write {
	uv_work_t work;
	void (*done_cb)(void *arg);
	void *arg;
	uint8_t bytes[COMMIT_CHECKPOINT_BYTES + TERM_HISTORY_BYTES];
	size_t len;  /* size of each of the two buffers in path, including the NUL */
	char path[]; /* the final path, followed by the temporary path */
};

/* Errors are ignored: the previous checkpoint remains valid, and the next one replaces it.
 * The file is never modified in place, because copies of a log directory share its files. */
static void write_work(uv_work_t *work)
{
	const struct checkpoint_write *w = CONTAINER_OF(work, struct checkpoint_write, work);

	if (atomic_file_write_rename(w->path + w->len, w->path, 0600, w->bytes, sizeof w->bytes) !=
	    ST_OK)
		return;
}

static void write_done(uv_work_t *work, int status)
{
	struct checkpoint_write *w = CONTAINER_OF(work, struct checkpoint_write, work);

	(void)status;
	w->done_cb(w->arg);
	free(w);
}

enum status storage_checkpoint_write(struct uv_loop_s *loop, const char *path,
                                     const struct commit_checkpoint *checkpoint,
                                     void (*done_cb)(void *arg), void *arg)
{
	const size_t len = strlen(path) + sizeof TEMP_SUFFIX;
	struct checkpoint_write *w = malloc(sizeof *w + 2 * len);

	if (w == NULL)
		return ST_NOMEM;
	commit_checkpoint_encode(checkpoint, w->bytes);
	term_history_encode(&checkpoint->terms, w->bytes + COMMIT_CHECKPOINT_BYTES);
	w->len = len;
	(void)snprintf(w->path, len, "%s", path);
	(void)snprintf(w->path + len, len, "%s%s", path, TEMP_SUFFIX);
	w->done_cb = done_cb;
	w->arg = arg;
	if (uv_queue_work(loop, &w->work, write_work, write_done) == 0)
		return ST_OK;
	free(w);
	return ST_NOMEM;
}

enum status storage_checkpoint_read(const char *path, struct commit_checkpoint *ret)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	uint8_t bytes[COMMIT_CHECKPOINT_BYTES + TERM_HISTORY_BYTES];
	ssize_t n;

	if (fd < 0)
		return ST_NOT_FOUND;
	n = read(fd, bytes, sizeof bytes);
	close(fd);
	if (n < COMMIT_CHECKPOINT_BYTES)
		return ST_NOT_FOUND;
	term_history_decode(bytes + COMMIT_CHECKPOINT_BYTES, (size_t)n - COMMIT_CHECKPOINT_BYTES,
	                    &ret->terms);
	return commit_checkpoint_decode(bytes, COMMIT_CHECKPOINT_BYTES, ret);
}
