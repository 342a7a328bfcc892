#include "lib/os/file_watch.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/base/alloc.h"
#include "lib/os/path_io.h"
#include "lib/os/worker_pool.h"

/* The stat fields that identify a version of a file. All are zero if the file is missing. */
struct file_state {
	uint64_t device;
	uint64_t inode;
	uint64_t size;
	struct timespec mtime;
};

struct file_watch {
	struct worker_pool workers;
	char *path;
	struct file_state current;  /* owned by the worker thread while stat_pending is set */
	struct file_state latest;   /* result of the latest stat */
	struct file_state reported; /* state when a change was last reported */
	unsigned stable_polls;      /* consecutive polls with the same result */
	bool stat_pending;
	bool closed;
	bool has_reported; /* at least one change has been reported */
};

static void watch_free(struct file_watch *w)
{
	free(w->path);
	free(w);
}

/* Runs on a worker thread. */
static void stat_file(void *arg)
{
	struct file_watch *w = arg;
	struct path_io_mark mark;
	struct stat st;
	bool exists;

	memset(&w->current, 0, sizeof w->current);
	path_io_enter(&mark, w->path);
	exists = stat(w->path, &st) == 0;
	path_io_leave(&mark);
	if (!exists)
		return;
	w->current.device = st.st_dev;
	w->current.inode = st.st_ino;
	w->current.size = (uint64_t)st.st_size;
	w->current.mtime = st.st_mtim;
}

static void on_stat(void *arg)
{
	struct file_watch *w = arg;
	const bool unchanged = memcmp(&w->current, &w->latest, sizeof w->latest) == 0;

	w->stat_pending = false;
	w->stable_polls = unchanged ? w->stable_polls + 1 : 1;
	w->latest = w->current;
	if (w->closed)
		watch_free(w);
}

bool file_watch_poll(struct file_watch *w)
{
	const bool changed =
	    w->stable_polls >= 2 &&
	    (!w->has_reported || memcmp(&w->latest, &w->reported, sizeof w->latest) != 0);

	if (changed) {
		w->reported = w->latest;
		w->has_reported = true;
	}
	if (!w->stat_pending)
		w->stat_pending = worker_pool_run(&w->workers, stat_file, on_stat, w) == ST_OK;
	return changed;
}

struct file_watch *file_watch_open(struct uv_loop_s *loop, const char *path)
{
	struct file_watch *w = xcalloc(1, sizeof *w);

	worker_pool_init(&w->workers, loop);
	w->path = xstrdup(path);
	return w;
}

void file_watch_close(struct file_watch *w)
{
	if (w == NULL)
		return;
	w->closed = true;
	worker_pool_close(&w->workers);
	if (!w->stat_pending)
		watch_free(w);
}
